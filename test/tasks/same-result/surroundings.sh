# Prints what a program finds around itself, as lines of the form "name: value". BusyBox can run it too.
tr '\0' '\n' < /proc/$$/environ | sed 's/^\([^=]*\)=/variable \1: /'
grep -E '^(Sig(Blk|Ign)|Umask|Groups|Cap(Inh|Prm|Eff|Bnd|Amb)|NoNewPrivs|Seccomp|Cpus_allowed):' /proc/self/status |
  tr '\t' ' '
sed -n 's/^Max \(.\{22\}\)/limit of \1: /p' /proc/self/limits | tr -s ' ' | sed 's/ :/:/'
# The agent changes oom_score_adj at its own pace, so that is left out.
echo "personality: $(cat /proc/self/personality)"
echo "descriptors: $(ls /proc/self/fd | tr '\n' ' ')"
for fd in 0 1 2; do
  echo "descriptor $fd: $(stat -L -c %F /proc/$$/fd/$fd | sed 's/ empty//') $(sed -n 's/^flags:.//p' /proc/$$/fdinfo/$fd)"
done
read -r pid _ _ _ group session terminal _ _ _ _ _ _ _ _ _ _ _ nice _ < /proc/$$/stat
is() { if [ "$@" ]; then echo yes; else echo no; fi; }
echo "leads its group: $(is "$group" = "$pid")"
echo "leads its session: $(is "$session" = "$pid")"
echo "is process 1: $(is "$pid" = 1)"
echo "terminal: $terminal"
echo "nice: $nice"
echo "first process: $(cat /proc/1/comm)"
echo "is root: $(is "$(id -u)" = 0)"
echo "has an account: $(is -n "$(id -un 2> /dev/null | tr -d 0-9)")"
echo "mode of the working folder: $(stat -c %a .)"
echo "mode of a submitted file: $(stat -c %a data.txt)"
echo "a submitted file is new: $(is -n "$(find data.txt -mtime -1 2> /dev/null)")"
echo "shared memory: $(df -k /dev/shm | sed -n '$s/^[^ ]* *\([0-9]*\).*/\1/p')"
