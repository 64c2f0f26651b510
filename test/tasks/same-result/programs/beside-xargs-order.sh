# Each stage builds on the newest finished one. At SIGUSR1, GNU xargs would run two of them at a time.
# Traits: saves-beside
seq 6 | xargs -n 1 sh -c '[ -e stage.$0 ] && exit
  value=$(cat stage.* 2> /dev/null | cksum)
  if [ $0 = 3 ]; then midway; fi
  echo "$value" > draft.$0
  mv draft.$0 stage.$0'
cat stage.*
