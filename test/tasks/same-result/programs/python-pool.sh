# A pool of spawned workers, which have named semaphores.
# Traits: continues
cat > main.py <<'END'
import hashlib, multiprocessing
from midway import midway

def work(number):
    if number >= 10:
        midway()
    return hashlib.sha256(bytes(number)).hexdigest()

if __name__ == "__main__":
    with multiprocessing.get_context("spawn").Pool(2) as pool:
        print(*pool.imap(work, range(30)))
END
python3 main.py
