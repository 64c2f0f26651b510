"""Maps a function in a pool of worker processes. The argument is the run time in seconds."""
import hashlib
import multiprocessing
import sys
import time


def work(number):
    time.sleep(0.3)
    return hashlib.sha256(str(number).encode()).hexdigest()


if __name__ == "__main__":
    with multiprocessing.get_context("spawn").Pool(3) as pool, open("out/digests", "w") as digests:
        for digest in pool.imap(work, range(int(sys.argv[1]) * 10)):
            print(digest, file=digests)
