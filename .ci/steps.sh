# Runs the steps of CI, also side by side, and reports them. The caller sets `temp` to an empty folder, and the
# array `wanted` to the texts that select steps. Without a text, all steps run.
#
# Each step writes its own log, which is printed in one piece when the step ends. So lanes do not mix their lines.

lane=main
mkdir "$temp/steps"
: > "$temp/steps/results"
: > "$temp/steps/reasons"
# Each lane gets a process group, so that it can be stopped with its children, and these do not ignore SIGINT.
set -m

is_wanted() {
  local text
  for text in "${wanted[@]}"; do
    if [ "$text" = "$lane" ] || [[ "$*" == *"$text"* ]]; then return 0; fi
  done
  [ "${#wanted[@]}" -eq 0 ]
}

duration_text() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# Prints the lines of a log that say what failed, or its last lines if there are none. Vitest prints colors if `CI` is
# set, and they would hide the start of a line.
reasons_of() {
  local plain="$1.plain"
  sed $'s/\e\\[[0-9;]*m//g' "$1" > "$plain"
  { grep -aE -m 4 -A 2 --no-group-separator '^(\[ *[0-9.]+ s\])? *(FAIL|Expected:)' "$plain" || tail -n 6 "$plain"; } |
    cut -c 1-300
}

# Runs a command or a function in a new process session. Linux divides the CPU between sessions first. In a shared one,
# the compilers of other lanes starve the emulator of a rehearsal, and its requests time out.
in_own_session() {
  set +m
  local script="$temp/steps/$lane.sh"
  { declare -f; declare -p temp; echo 'set -euo pipefail; "$@"'; } > "$script"
  # Bash lets a background command ignore SIGINT, but some steps send it to their children.
  env --default-signal=INT,QUIT setsid bash "$script" "$@" &
  trap "kill -- -$!" INT TERM
  wait $!
}

# Gives a step a tenth of the usual share of a busy CPU, so that its computing does not delay the rehearsals of others. With
# the lowest priority, Vitest's workers would not start within their fixed limit of a minute.
low_priority() {
  # Where Linux divides the CPU between sessions, `renice` counts only within one, and this file ranks the session itself.
  { echo 10 > /proc/self/autogroup; } 2> /dev/null || true
  if [ "$(nice)" -lt 10 ]; then renice -n 10 -p "$BASHPID" > /dev/null; fi
  "$@"
}

# Returns the seconds for which the cores of this machine have been busy. Unlike the CPU time of a step, this includes
# containers and other processes for which no step waits.
busy_seconds() { awk -v hz="$(getconf CLK_TCK)" '/^cpu / { printf "%d", ($2 + $3 + $4 + $7 + $8) / hz }' /proc/stat; }
busy_at_start=$(busy_seconds)

# Runs a command or a function. After a failure, the next steps still run.
step() {
  if ! is_wanted "$@"; then return 0; fi
  local log="$temp/steps/$lane.log" began=$SECONDS result=passed code TIMEFORMAT='%0U + %0S'
  printf '== %s  [%s] starts: %s\n' "$(date +%T)" "$lane" "$*"
  # Bash ignores `set -e` in a condition, so `|| code=$?` would let a function continue after a failed command.
  set +e
  { time { (in_own_session "$@") < /dev/null > "$log" 2>&1; }; } 2> "$log.cpu"
  code=$?
  set -e
  # Scripts print this line and succeed if a tool or a registry is missing. That suits a contributor, but not CI.
  if [ "$code" -ne 0 ] || grep -Eq '^(\[ *[0-9.]+ s\] )?Skipped: ' "$log"; then result=FAILED; fi
  local elapsed=$((SECONDS - began)) cpu=$(($(tail -n 1 "$log.cpu"))) line
  line=$(printf '%s %6s %6s CPU  [%s] %s' "$result" "$(duration_text $elapsed)" "$(duration_text $cpu)" "$lane" "$*")
  {
    flock 9
    printf '\n== %s  [%s] output of: %s\n' "$(date +%T)" "$lane" "$*"
    cat "$log"
    printf '== %s\n\n' "$line"
    echo "$line" >&9
  } 9>> "$temp/steps/results"
  if [ "$result" = FAILED ]; then reasons_of "$log" | sed "s/^/  [$lane] /" >> "$temp/steps/reasons"; fi
  rm "$log"
}

# A step without which no later one of its lane can work.
required_step() {
  step "$@"
  if [[ "$(grep -F " [$lane] " "$temp/steps/results" | tail -n 1)" == FAILED*"] $*" ]]; then exit 1; fi
}

# Runs the functions `lane_NAME` at the same time, and waits for all of them. A lane may start lanes itself.
lanes() {
  local name
  local -A pids
  for name in "$@"; do
    (set +m; lane=$name; "lane_$name") &
    pids[$name]=$!
  done
  for name in "$@"; do
    wait "${pids[$name]}" || echo "FAILED                    [$name] the lane ended before its last step" >> "$temp/steps/results"
  done
}

# Stops the lanes that still run, and lists the steps, the failed ones last. Fails if one failed or none ran.
report_steps() {
  local pid log
  for pid in $(jobs -p); do kill -- "-$pid" 2> /dev/null || true; done
  for log in "$temp"/steps/*.log; do
    if [ -e "$log" ]; then printf '\n== Output of the unfinished step in the lane %s:\n' "$(basename "$log" .log)"; cat "$log"; fi
  done
  printf '\n== Steps, after %s in total, with %s of CPU time on this machine\n' \
    "$(duration_text "$SECONDS")" "$(duration_text $(($(busy_seconds) - busy_at_start)))"
  grep '^passed' "$temp/steps/results" || true
  if grep '^FAILED' "$temp/steps/results"; then
    # Some viewers show only the end of a long log.
    cat "$temp/steps/reasons"
    return 1
  fi
  if [ ! -s "$temp/steps/results" ]; then echo 'No step ran.'; return 1; fi
}
