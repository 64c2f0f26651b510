# tail follows a file with inotify.
: > lines
{ seq 100; midway; seq 101 200; } >> lines &
tail -n +1 -f --pid $! -s 0.1 lines | cksum
