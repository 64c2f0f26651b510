"""Changes the checkpoint folder at random, and writes to a diary before and after each change.

Arguments: the seed, the diary, and "marks" if it uses the marker. With "describe FOLDER", it prints the state of a folder.
"""
import json, mmap, os, random, sys, time


def describe(folder):
    state, first_names = {}, {}
    for name in sorted(os.listdir(folder)):
        path = os.path.join(folder, name)
        if name.endswith(".new"):
            continue
        if os.path.islink(path):
            state[name] = "-> " + os.readlink(path)
            continue
        stat = os.stat(path)
        # A page fault updates the time before the write happens, and a pause can come between the two.
        time_us = 0 if name == "mapped" else stat.st_mtime_ns // 1000
        with open(path) as file:
            state[name] = f"{file.read()} at {time_us} is {first_names.setdefault(stat.st_ino, name)}"
    return json.dumps(state)


if sys.argv[1] == "describe":
    for folder in sys.argv[2:]:
        print(describe(folder))
    sys.exit()

rng = random.Random(sys.argv[1])
diary = os.open(sys.argv[2], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
marks = "marks" in sys.argv
marker = os.environ["SYNKTI_CHECKPOINT_MARKER"]
os.chdir(os.environ["SYNKTI_CHECKPOINT_DIR"])
NAMES = ["a", "b", "c\\d", "e\udce9"]
mapping = None


def do(kind, action):
    entry = {"kind": kind, "beganMs": time.time() * 1000}
    os.write(diary, (json.dumps(entry) + "\n").encode())
    action()
    entry.update(endedMs=time.time() * 1000, state=describe("."))
    os.write(diary, (json.dumps(entry) + "\n").encode())


def letters(count):
    return "".join(rng.choices("abcdefgh", k=count)).encode()


def replace(name, content):
    with open(name + ".new", "wb") as file:
        file.write(content)
    os.replace(name + ".new", name)


def write_into(name, flags, action):
    fd = os.open(name, os.O_WRONLY | flags)
    do("write", lambda: action(fd))
    os.close(fd)


def change():
    global mapping
    name, other = rng.sample(NAMES, 2)
    choice = rng.choice(["rename", "append", "overwrite", "hide", "truncate", "link", "symlink", "times", "delete"] + ["map"] * 4)
    if choice == "map":
        if not os.path.exists("mapped"):
            do("entry", lambda: replace("mapped", b"." * 16))
        if mapping is None:
            with open("mapped", "r+b") as file:
                mapping = mmap.mmap(file.fileno(), 0)
            mapping[0]  # After a read, tmpfs does not notice the first write either.
        do("map", lambda: mapping.__setitem__(rng.randrange(16), letters(1)[0]))
        if rng.random() < 0.15:
            mapping = mapping.close()
    elif choice == "symlink":
        if os.path.lexists("latest.new"):
            os.remove("latest.new")
        os.symlink(name, "latest.new")
        do("entry", lambda: os.replace("latest.new", "latest"))
    elif choice == "rename" or not os.path.exists(name):
        do("entry", lambda: replace(name, letters(6)))
    elif choice == "append":
        fd = os.open(name, os.O_WRONLY | os.O_APPEND)
        do("append", lambda: os.write(fd, letters(2)))
        os.close(fd)
    elif choice in ("overwrite", "hide"):
        before = os.stat(name)
        write_into(name, 0, lambda fd: os.write(fd, letters(before.st_size)))
        if choice == "hide":
            do("write", lambda: os.utime(name, ns=(before.st_atime_ns, before.st_mtime_ns)))
    elif choice == "truncate":
        write_into(name, 0, lambda fd: os.ftruncate(fd, 1))
    elif choice == "times":
        do("write", lambda: os.utime(name, (0, rng.choice([-5, 1000, time.time() + 3600]))))
    elif choice == "link" and not os.path.exists(other):
        do("entry", lambda: os.link(name, other))
    else:
        do("entry", lambda: os.remove(name))


do("start", lambda: None)
parent = os.getppid()
while os.getppid() == parent:
    for _ in range(rng.randint(1, 4)):
        change()
        time.sleep(rng.choice([0, 0, 0.002, 0.03]))
    if marks:
        do("mark", lambda: replace(marker, b""))
    time.sleep(rng.choice([0, 0.01, 0.15, 0.3]))
