# find compares inodes when it returns from deep folders, and the shell ignores its exit code.
for sample in $(seq 30); do
  mkdir -p samples/$sample/a/b/c/d/e
  (cd samples/$sample/a/b/c/d/e && touch $(seq -f 'a-long-name-for-a-part-of-the-reads-%g' 100))
done
count=0
while read -r _; do
  if ((++count == 10)); then midway; fi
done < <(find samples -type f)
echo "$count files"
