# Four jobs append to their results beside the script all the time, while finished jobs stay finished.
# Traits: saves-beside
for job in 1 2 3; do
  if [ ! -e "results/$job" ]; then
    mkdir -p results
    seq "$job" 400000 > "results/$job"
    echo "$job" >> ledger
  fi
done
for job in 1 2 3 4; do
  (until [ -e "$RELEASED" ]; do seq 2000; sleep 0.02; done) > "growing-$job" &
done
midway
wait
cat ledger
cksum results/*
