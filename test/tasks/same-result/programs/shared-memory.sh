# Forked workers count in shared memory, under a lock.
# Traits: continues
python3 - <<'END'
import multiprocessing
from multiprocessing.shared_memory import SharedMemory
from midway import midway

context = multiprocessing.get_context("fork")
memory, lock = SharedMemory(create=True, size=1000), context.Lock()

def work():
    for step in range(40):
        with lock:
            memory.buf[step] += 1
            if step == 20:
                midway()

workers = [context.Process(target=work) for _ in range(3)]
for worker in workers:
    worker.start()
for worker in workers:
    worker.join()
print(list(memory.buf[:40]))
memory.unlink()
END
