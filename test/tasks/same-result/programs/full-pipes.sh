# A pipeline of the shell's tools, all of whose pipes are full.
# Traits: quick continues
seq 200000 | awk '{ print $1 * 7 % 1000, $1 }' | sed 's/ /,/' | tr 0-4 a-e | hold | sort | cksum
