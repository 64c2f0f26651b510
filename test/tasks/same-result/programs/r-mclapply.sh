# R computes in forked workers.
# Traits: continues
Rscript - <<'END'
work <- function(seed) {
  set.seed(seed)
  values <- runif(1e5)
  file.create(Sys.getenv("BUSY"))
  while (!file.exists(Sys.getenv("RELEASED"))) { values <- rev(rev(values)); Sys.sleep(0.01) }
  sum(values * runif(1e5))
}
print(unlist(parallel::mclapply(1:4, work, mc.cores = 2)), digits = 12)
END
