"""Programs that never rest. "write NAME" runs one in the current folder, and "check NAME FOLDER..." judges its copies."""
import itertools, mmap, os, signal, sqlite3, struct, sys, time

PAGES = 300
name, *options = sys.argv[2].split()
last_marker = 0


def steps():
    """Counts from 1, and replaces the marker now and then."""
    global last_marker
    for step in itertools.count(1):
        yield step
        if step == 1:
            print("ready", flush=True)
        if "marker" in options and time.time() > last_marker + 0.3:
            last_marker = time.time()
            put(os.environ["SYNKTI_CHECKPOINT_MARKER"], "")
        if "slow" in options:
            time.sleep(0.002)


def put(path, text):
    with open(path + ".new", "w") as file:
        file.write(str(text))
    os.replace(path + ".new", path)


def lines(path):
    numbers = [int(line) for line in open(path).read().split("\n")[:-1]]
    assert numbers == list(range(1, len(numbers) + 1)), f"{path} has a gap"
    return len(numbers)


def write_sqlite():
    db = sqlite3.connect("db")
    db.execute(f"pragma journal_mode={options[0]}")
    db.execute("pragma synchronous=" + ("off" if "unsynced" in options else "full"))
    rows = 20_000 if "large" in options else 1000
    with db:
        db.execute("create table accounts (id integer primary key, amount, padding)")
        db.executemany("insert into accounts values (?, 0, randomblob(400))", [(row,) for row in range(rows)])
    for step in steps():
        with db:
            moves = [(step if index % 2 else -step, (step * 7919 + index * 97) % rows) for index in range(10)]
            db.executemany("update accounts set amount = amount + ?, padding = randomblob(400) where id = ?", moves)


def check_sqlite():
    db = sqlite3.connect("db")
    assert db.execute("pragma integrity_check").fetchone() == ("ok",)
    assert db.execute("select sum(amount), max(amount) > 0 from accounts").fetchone() == (0, 1)


def write_mapped():
    """Puts the step into each page of each file, in order."""
    views = []
    for path in options[0]:
        put(path, "\0" * PAGES * 4096)
        views.append(memoryview(mmap.mmap(os.open(path, os.O_RDWR), 0)).cast("q"))
    started = time.monotonic()
    for step in steps():
        for view in views:
            for page in range(PAGES):
                view[page * 512] = step
        if "resting" in options:
            # A gap must outlast the flush and the copy, so the gaps grow until they do on any machine.
            time.sleep(0.3 * max(1, (time.monotonic() - started) / 5))


def check_mapped():
    content = b"".join(open(path, "rb").read() for path in options[0])
    numbers = [struct.unpack_from("q", content, position)[0] for position in range(0, len(content), 4096)]
    assert numbers == sorted(numbers, reverse=True) and numbers[0] - numbers[-1] <= 1, "pages of several moments"


def write_logs():
    logs = [open(path, "a", buffering=1) for path in options[0]]
    for step in steps():
        for log in logs:
            log.write(f"{step}\n")


def check_logs():
    counts = [lines(path) for path in options[0]]
    assert counts == sorted(counts, reverse=True) and counts[0] - counts[-1] <= 1, counts


def has_result(step):
    """Results get rarer, because on a busy machine a growing folder makes each save slower than the last."""
    return step % (10 if step <= 1500 else 500) == 0


def write_results():
    """Creates a file for some steps, replaces its state, and then logs the step."""
    log = open("log", "a", buffering=1)
    for step in steps():
        if has_result(step):
            put(f"result-{step}", step)
        put("state", step)
        log.write(f"{step}\n")


def check_results():
    state, logged = int(open("state").read()), lines("log")
    assert state - logged in (0, 1), (state, logged)
    assert all(open(f"result-{step}").read() == str(step) for step in range(1, state + 1) if has_result(step))


def write_queue():
    """Moves one of many files to the other folder in each step."""
    folders = ["todo", "done"]
    for folder in folders:
        os.mkdir(folder)
    for item in range(300):
        put(f"todo/{item}", item)
    for step in steps():
        turn, item = divmod(step - 1, 300)
        os.rename(f"{folders[turn % 2]}/{item}", f"{folders[1 - turn % 2]}/{item}")
        time.sleep(0.05)


def check_queue():
    items = [(name, open(f"{folder}/{name}").read()) for folder in ("todo", "done") for name in os.listdir(folder)]
    assert sorted(items) == sorted((str(item), str(item)) for item in range(300)), "an item is lost or doubled"


def write_header():
    """Appends a record, and then counts it in the header. The file grows like a log, but is none."""
    fd = os.open("records", os.O_RDWR | os.O_CREAT)
    os.write(fd, bytes(2 << 20))
    for step in steps():
        os.write(fd, bytes(8))
        os.pwrite(fd, struct.pack("q", step), 0)


def check_header():
    content = open("records", "rb").read()
    assert (len(content) - (2 << 20)) // 8 - struct.unpack_from("q", content)[0] in (0, 1), "header of another moment"


if sys.argv[1] == "write":
    signal.signal(signal.SIGCONT, lambda *_: os.write(1, b"continued\n"))
    globals()["write_" + name]()
for folder in sys.argv[3:]:
    os.chdir(folder)
    globals()["check_" + name]()
