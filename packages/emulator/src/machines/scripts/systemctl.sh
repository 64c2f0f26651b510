#!/bin/sh
# Replaces systemctl on an emulated machine, whose only unit is $EMULATOR_UNIT. It writes its requests to file
# descriptor 3, and ../shell.ts carries them out.

verb='' unit='' block=yes sig=SIGTERM
while [ $# -gt 0 ]; do
  case "$1" in
    --no-block) block='' ;;
    -s|--signal) shift; sig=$1 ;;
    --signal=*) sig=${1#*=} ;;
    -*) ;;
    *) if [ -z "$verb" ]; then verb=$1; else unit=${1%.service}; fi ;;
  esac
  shift
done
case "$verb" in
  poweroff|halt|reboot) echo poweroff >&3; exit 0 ;;
  daemon-reload|reset-failed|status) exit 0 ;;
esac
if [ "$unit" != "$EMULATOR_UNIT" ]; then echo "Unit $unit.service not loaded: this machine has only $EMULATOR_UNIT.service." >&2; exit 5; fi
case "$verb" in
  is-active)
    if [ -n "$EMULATOR_MAIN_PID" ] && kill -0 "$EMULATOR_MAIN_PID" 2>/dev/null; then echo active; exit 0; fi
    echo inactive
    exit 3 ;;
  stop|restart) echo "$verb" >&3 ;;
  kill) echo "kill $sig" >&3 ;;
  *) echo "The emulator does not support systemctl $verb." >&2; exit 1 ;;
esac
if [ "$verb" = stop ] && [ -n "$block" ] && [ -n "$EMULATOR_MAIN_PID" ]; then
  while kill -0 "$EMULATOR_MAIN_PID" 2>/dev/null; do sleep 0.1 2>/dev/null || sleep 1; done
fi
exit 0
