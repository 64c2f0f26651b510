# Starts the program of `synkti run`, and leaves no process of its own. The variables need absolute paths, which only the
# node knows. tools/client/run/plan.ts writes project.sh.

# A node makes the working folder the home folder, so caches and logins would be among the results. The folder of the
# marker belongs to the task too, and is deleted with it. A task with `suspend` takes its TMPDIR along instead.
if [ "$HOME" -ef . ]; then
  if [ -n "$SYNKTI_FENCING_TOKEN_FILE" ]; then HOME=$TMPDIR/home; else HOME=${PWD%/*}/marker/home; fi
  mkdir -p "$HOME" || exit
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

export PATH="$PWD/.synkti-run/bin:$PATH"
export PYTHONPATH="$PWD/.synkti-run/lib${PYTHONPATH:+:$PYTHONPATH}"
. ./.synkti-run/project.sh
# The shell's own message would name this script.
if ! command -v -- "$1" >/dev/null && [ ! -e "$1" ]; then
  printf '%s: command not found\n' "$1" >&2
  exit 127
fi
exec "$@"
