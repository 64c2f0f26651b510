# One process holds a lock, and the others wait for it.
# Traits: continues
echo 0 > counter
for worker in 1 2 3; do
  flock lock sh -c 'count=$(cat counter); midway; echo $((count + 1)) > counter' &
done
wait
cat counter
