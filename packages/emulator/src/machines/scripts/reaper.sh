#!/bin/sh
# Cleans up after a run of the emulator that was killed. ../reaper.ts starts this script and writes to its input.
#
# If the input ends without the word "done", the script kills every process with the run's marker in its environment.
# Without /proc, it also kills their descendants and the recorded process groups: see ../processes.ts.
# It removes the run's containers and networks, its directory if the run created it, and one file outside of that directory.
#
# $1: the run's directory
# $2: the run's ID
# $3: the Docker socket, or nothing if the run has no containers
# $4: the label that marks the run's containers and networks
# $5: the name of the file in which a run that created the directory wrote its ID

trap '' INT TERM HUP QUIT
groups=''
file=''
while read -r word arg; do
  case "$word" in
    done) exit 0 ;;
    group) groups="$groups $arg" ;;
    file) file="$arg" ;;
  esac
done
# First, because another run can create the file again.
if [ -n "$file" ]; then rm -f "$file"; fi
marked_by_ps() {
  ps -A -E -ww -o pid= -o ppid= -o args= | awk '
    { parent[$1] = $2 }
    index($0, " " ENVIRON["EMULATOR_REAPER_MARK"]) { marked[$1] = 1 }
    END { for (pid in parent) for (at = pid; at + 0 > 1 && (at in parent); at = parent[at]) if (at in marked) { print pid; break } }'
}
round=0
empty=0
while [ "$round" -lt 50 ]; do
  round=$((round + 1))
  found=''
  if [ -r /proc/self/environ ]; then
    for entry in $(grep -l "$EMULATOR_REAPER_MARK" /proc/[0-9]*/environ 2>/dev/null); do
      pid=${entry#/proc/}
      pid=${pid%/environ}
      if [ "$pid" != "$$" ] && kill -9 "$pid" 2>/dev/null; then found=yes; fi
    done
  else
    for pid in $(marked_by_ps); do kill -9 "$pid" 2>/dev/null && found=yes; done
    for group in $groups; do kill -9 "-$group" 2>/dev/null && found=yes; done
  fi
  # Twice, since a process that is just being started shows no environment yet.
  if [ -z "$found" ]; then empty=$((empty + 1)); else empty=0; fi
  [ "$empty" -ge 2 ] && break
  sleep 0.1 2>/dev/null || sleep 1
done
run=$2 host=unix://$3 label=$4
remove() {
  docker --host "$host" $1 --filter "label=$label" --format "{{.ID}} {{.Label \"$label\"}}" 2>/dev/null |
    while read -r id mark; do
      case "$mark" in "$run"/*) docker --host "$host" $2 "$id" >/dev/null 2>&1 </dev/null ;; esac
    done
}
if [ -n "$3" ]; then
  remove 'ps -a' 'rm --force --volumes'
  remove 'network ls' 'network rm'
fi
if [ "$(cat "$1/$5" 2>/dev/null)" = "$2" ]; then rm -rf "$1"; fi
