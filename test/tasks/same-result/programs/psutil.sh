# psutil recognizes a process by its ID and its start time.
# Traits: documented-hazard
python3 - <<'END'
import psutil, subprocess, time

child = subprocess.Popen("seq 50 > lines; midway; seq 50 >> lines", shell=True)
watched = psutil.Process(child.pid)
while watched.is_running() and watched.status() != psutil.STATUS_ZOMBIE:
    time.sleep(0.05)
print(len(open("lines").readlines()), "lines")
END
