"""Changes 1 GiB of memory in steps. Each step depends on all earlier ones. The argument is the run time in seconds."""
import hashlib
import random
import sys
import time

random.seed(7)
memory = bytearray(random.randbytes(2**20)) * 1024
with open("out/steps", "a", buffering=1) as steps:
    for step in range(int(sys.argv[1]) * 10):
        source, target = (random.randrange(len(memory) - 4096) for _ in range(2))
        memory[target : target + 32] = hashlib.sha256(memory[source : source + 4096]).digest()
        print(step, memory[target], file=steps)
        time.sleep(0.1)
with open("out/digest", "w") as digest:
    print(hashlib.sha256(memory).hexdigest(), file=digest)
