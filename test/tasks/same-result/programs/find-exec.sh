# find runs a command while it has folders open.
mkdir -p samples/{1,2,3}/reads
for sample in 1 2 3; do seq $sample 1000 > samples/$sample/reads/data; done
find samples -type f -exec sh -c 'midway; cksum "$0"' {} ';' | sort
