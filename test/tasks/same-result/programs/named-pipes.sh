# A named pipe, a process substitution, and a coprocess.
# Traits: continues
mkfifo copy
cksum < copy > out/copy &
copier=$!
coproc { read -r sum; echo "the coprocess got $sum"; read -r _; }
sum=$(paste <(seq 100000) <(seq 2 100001) | tee copy | hold | cksum)
echo "$sum" >&"${COPROC[1]}"
head -n 1 <&"${COPROC[0]}"
echo >&"${COPROC[1]}"
wait $copier
