# R keeps its state in a file of its own. At SIGUSR1, it would also leave its workspace behind.
# Traits: saves-beside resumes
cat > main.R <<'END'
step <- if (file.exists("state.rds")) readRDS("state.rds") else 0
message("resumes at ", step)
saveRDS(1, "state.rds")
system("midway")
END
Rscript main.R
ls -A | grep -ci rdata || true
