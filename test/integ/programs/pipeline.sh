#!/bin/sh
# A pipeline with a named pipe, and with a sort that spills into temporary files. The argument is the run time in seconds.
set -e
folder=$(mktemp -d)
mkfifo "$folder/copy"
cksum < "$folder/copy" > out/checksum &
for step in $(seq $(($1 * 5))); do
  seq "$step" 977 $((step + 2000000))
  sleep 0.2
done | tee "$folder/copy" | sort -n -S 256K | uniq -c | gzip -n > out/sorted.gz
wait
rm -r "$folder"
