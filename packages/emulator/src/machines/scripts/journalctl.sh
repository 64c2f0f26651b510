#!/bin/sh
# Replaces journalctl on an emulated machine. It reads the main process's log instead of a journal. A cursor is a
# position in that file, and times are ignored.

lines='' after='' cursor=''
while [ $# -gt 0 ]; do
  case "$1" in
    -n|--lines) shift; lines=$1 ;;
    --lines=*) lines=${1#*=} ;;
    --after-cursor) shift; after=$1 ;;
    --after-cursor=*) after=${1#*=} ;;
    --show-cursor) cursor=yes ;;
    -u|-o|--unit|--output|--since) shift ;;
  esac
  shift
done
size=$(wc -c < agent.log) || exit 1
# On macOS, wc pads its number, and head rejects a count of 0.
size=$((size))
case "$after" in ''|*[!0-9]*) after=0 ;; esac
if [ "$after" -gt "$size" ]; then after=0; fi
[ "$after" -eq "$size" ] || tail -c "+$((after + 1))" agent.log | head -c "$((size - after))" | if [ -n "$lines" ]; then tail -n "$lines"; else cat; fi
if [ -n "$cursor" ]; then echo "-- cursor: $size"; fi
