"""One part of executor.ts. It exits with 1 if Synkti misses the goal."""

import logging
import os
import re
import statistics
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import synkti
from synkti._bridge import bridge


def nap(n):
    time.sleep(0.01)
    return n


def timed(act):
    started = time.perf_counter()
    assert act()
    return time.perf_counter() - started


def mapped(executor, calls=10_000):
    return timed(lambda: list(executor.map(nap, range(calls))) == list(range(calls)))


def serial(executor):
    return statistics.median(timed(lambda: executor.submit(nap, 1).result()) for _ in range(20))


def warm(executor, measure):
    with executor:
        executor.submit(nap, 0).result()
        return measure(executor)


def compare(title, measure):
    from distributed import Client

    ours, pool = warm(synkti.Executor(), measure), warm(ProcessPoolExecutor(2), measure)
    with Client(n_workers=2, threads_per_worker=1, dashboard_address=None) as client:
        dask = warm(client.get_executor(pure=False), measure)
    print(f"{title}: Synkti {ours:.3g} s, ProcessPoolExecutor {pool:.3g} s, Dask {dask:.3g} s")
    return ours, pool


def peaks():
    """Returns the most MiB that this process and its Node.js process have used."""
    statuses = [Path(f"/proc/{pid}/status").read_text() for pid in (os.getpid(), bridge().process.pid)]
    return [int(re.search(r"VmHWM:\s*(\d+)", text)[1]) // 1024 for text in statuses]


def double(n):
    return 2 * n


def chunked(executor, items=1_000_000):
    return timed(lambda: list(executor.map(double, range(items), chunksize=1000))[-1] == 2 * (items - 1))


def meets_goal(part):
    if part == "chunks":
        ours, (own, node) = warm(synkti.Executor(), chunked), peaks()
        print(f"A million items in chunks of 1,000: Synkti {ours:.3g} s. Peak: Python {own} MiB, Node.js {node} MiB")
        print(f"  CPU time of Python: {time.process_time():.3g} s")
        print(f"  ProcessPoolExecutor: {warm(ProcessPoolExecutor(2), chunked):.3g} s")
        return ours <= 60 and own + node <= 300
    if part == "map":
        ours, pool = compare("10,000 calls of 10 ms", mapped)
        return ours <= 1.3 * pool
    if part == "serial":
        return compare("Median of 20 calls, one after the other", serial)[0] <= 1.5
    if part == "shared":
        # It can change, so each `submit` has to read it.
        data = bytearray(os.urandom(100_000_000))
        with synkti.Executor() as executor:
            seconds = timed(lambda: bytes(executor.map(lambda n, x: x[n], range(1000), [data] * 1000)) == data[:1000])
        print(f"1,000 calls that share 100 MB: {seconds:.3g} s")
        return True
    few, many = (warm(synkti.Executor(), lambda executor, n=n: mapped(executor, n)) for n in (10_000, 100_000))
    own, node = peaks()
    print(f"100,000 calls: {many:.0f} s, {many / few:.2f} times 10,000. Peak: Python {own} MiB, Node.js {node} MiB")
    return many <= 10 * few and own + node <= 500


if __name__ == "__main__":
    logging.getLogger("synkti").setLevel(logging.ERROR)
    sys.exit(not meets_goal(sys.argv[1]))
