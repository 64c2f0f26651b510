# xargs waits for several children.
# Traits: continues
seq 8 | xargs -P 3 -n 1 sh -c 'seq "$0" 50000 | hold | cksum' | sort
