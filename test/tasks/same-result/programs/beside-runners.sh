# A step saves at SIGUSR1 and exits with code 0. Neither make nor the job log of GNU parallel may take it for finished.
# Traits: saves-beside notified resumes
cat > step.py <<'END'
import os, signal, sys
from midway import midway

def save(*_):
    open("position", "w").write("1")
    sys.exit(0)

signal.signal(signal.SIGUSR1, save)
print("resumes at", int(os.path.exists("position")), file=sys.stderr, flush=True)
print("first half", flush=True)
midway()
print("second half")
END
printf '%s\n' 'total: part ; @cat part part > $@' 'part: ; @python3 step.py > $@; true' > Makefile
parallel --will-cite --jobs 1 --resume --joblog jobs ::: 'make -s' 'cp total copy'
cat total copy
