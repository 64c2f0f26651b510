# The workers of a cluster in R talk to their parent over TCP.
Rscript - <<'END'
cluster <- parallel::makeForkCluster(2, port = 20000 + sample(10000, 1))
print(parallel::parSapply(cluster, 1:4, function(seed) { set.seed(seed); system("midway"); sum(runif(1e5)) }))
parallel::stopCluster(cluster)
END
