# A server of Redis continues a list from its append-only file, and a client keeps its connection.
# Traits: resumes
socket=$(mktemp -u)
redis-server --port 0 --unixsocket "$socket" --dir "$STATE" --appendonly yes --appendfsync always --save '' \
  > tools.log &
server=$!
client() { redis-cli -s "$socket" "$@"; }
until [ "$(client ping 2>&1)" = PONG ]; do sleep 0.1; done
length=$(client llen steps)
echo "resumes at $length" >&2
for ((step = length; step < 100; step++)); do
  echo "rpush steps $step"
  if ((step == 49 || (step == length && length > 49))); then
    until (($(client llen steps) > step)); do sleep 0.1; done
    midway
  fi
done | client > /dev/null
client lrange steps 0 -1 | cksum
kill $server
wait
