# A sort that spills into temporary files, and two compressors with threads.
# Traits: continues
seq 600000 | sort -r -S 256K | pigz -n -p 2 | pigz -d | zstd -T2 --fast -B1M | hold | zstd -d | cksum
