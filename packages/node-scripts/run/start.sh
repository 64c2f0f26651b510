# Starts the program of `synkti run`, and leaves no process of its own. The variables need absolute paths, which only the
# node knows. packages/jobs/src/run/project-script.ts writes project.sh.

# A node makes the working folder the home folder, so caches and logins would be among the results. The folder of the
# marker belongs to the task too, and is deleted with it. A task with `suspend` takes its TMPDIR along instead.
if [ -n "$SYNKTI_FENCING_TOKEN_FILE" ]; then synkti_private=$TMPDIR; else synkti_private=${PWD%/*}/marker; fi
# uv must query each new environment, but it remembers their paths in a home folder that outlasts the task.
synkti_environment=$synkti_private/python-$$
if [ "$HOME" -ef . ]; then
  HOME=$synkti_private/home
  mkdir -p "$HOME" || exit
  synkti_environment=$synkti_private/python
fi

if [ -n "$BASH_VERSION" ] && [ -d "$VIRTUAL_ENV/conda-meta" ]; then
  export CONDA_PREFIX="$VIRTUAL_ENV"
  # In a function, the scripts neither see nor change the program's arguments.
  activate() {
    local script
    for script in "$CONDA_PREFIX"/etc/conda/activate.d/*.sh; do
      if [ -f "$script" ]; then . "$script" >/dev/null; fi
    done
  }
  activate
fi

# With `suspend`, the setup belongs to the task already. A Python that the user has put first on PATH stays as it is.
shares_python() {
  synkti_python=$(command -v python3) || return
  case $synkti_python in "$PWD"/* | [!/]*) return 1 ;; esac
  [ -z "$VIRTUAL_ENV" ] || { [ -z "$SYNKTI_FENCING_TOKEN_FILE" ] && [ "$synkti_python" = "$VIRTUAL_ENV/bin/python3" ]; }
}
if shares_python && python3 -I .synkti-run/environment.py "$synkti_environment"; then
  if [ -d "$VIRTUAL_ENV/conda-meta" ]; then export CONDA_PREFIX="$synkti_environment"; fi
  export VIRTUAL_ENV="$synkti_environment" PATH="$synkti_environment/bin:$PATH"
fi

# Sets a variable to a locale of the user's shell, or to one with UTF-8 if the node lacks that. The C library then falls back
# to ASCII. agent/tasks/execution/work-folder.ts reads the file.
synkti_has_locale() {
  case $(env LC_ALL="$1" locale charmap 2>/dev/null) in '' | ANSI_X3.4-1968 | *ASCII) return 1 ;; esac
}
synkti_locale() {
  if [ "$2" = C ] || [ "$2" = POSIX ] || synkti_has_locale "$2"; then
    export "$1=$2"
    return
  fi
  if [ -n "$SYNKTI_RESULT_FILE" ]; then printf %s "$2" 2>/dev/null >"${SYNKTI_RESULT_FILE%/*}/missing-locale"; fi
  if synkti_has_locale C.UTF-8 || ! synkti_has_locale en_US.UTF-8; then export "$1=C.UTF-8"; else export "$1=en_US.UTF-8"; fi
}

export PATH="$PWD/.synkti-run/bin:$PATH"
export PYTHONPATH="$PWD/.synkti-run/lib${PYTHONPATH:+:$PYTHONPATH}"
# inputs.py ends this process if one of its children misses an input.
export SYNKTI_PROGRAM_PID=$$
if [ -f .synkti-run/stdin ]; then exec <.synkti-run/stdin; fi
if [ -n "$SYNKTI_STDOUT_FILE" ]; then exec >>"$SYNKTI_STDOUT_FILE"; fi
unset SYNKTI_STDOUT_FILE
. ./.synkti-run/project.sh
# The shell's own message would name this script.
if ! command -v -- "$1" >/dev/null && [ ! -e "$1" ]; then
  printf '%s: command not found\n' "$1" >&2
  exit 127
fi
exec "$@"
