# GNU parallel keeps the output of its jobs in deleted files.
# Traits: continues
parallel --will-cite --keep-order --jobs 3 'seq {} 50000 | hold | cksum' ::: 1 2 3 4 5 6
