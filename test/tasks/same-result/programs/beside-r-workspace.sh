# R resumes from the workspace that it saves at SIGUSR1.
# Traits: saves-beside notified resumes
cat > main.R <<'END'
if (file.exists(".RData")) load(".RData") else total <- 0
message("resumes at ", total)
if (total == 0) total <- sum(1:100)
invisible(file.create(Sys.getenv("BUSY")))
while (!file.exists(Sys.getenv("RELEASED"))) Sys.sleep(0.05)
print(total)
END
Rscript main.R
