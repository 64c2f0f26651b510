# Starts the program of `synkti run`, and leaves no process of its own. The variables need absolute paths, which only the
# node knows. tools/client/run/project-script.ts writes project.sh.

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

export PATH="$PWD/.synkti-run/bin:$PATH"
export PYTHONPATH="$PWD/.synkti-run/lib${PYTHONPATH:+:$PYTHONPATH}"
. ./.synkti-run/project.sh
# The shell's own message would name this script.
if ! command -v -- "$1" >/dev/null && [ ! -e "$1" ]; then
  printf '%s: command not found\n' "$1" >&2
  exit 127
fi
exec "$@"
