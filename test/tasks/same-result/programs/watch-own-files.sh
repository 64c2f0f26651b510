# Watches the metadata of its files, and the events of inotify that report changes, through several saves.
# Traits: saves-beside
python3 - << 'END'
import ctypes, os, shutil, struct, time

CHANGES = 0x2 | 0x4 | 0x8 | 0x40 | 0x80 | 0x100 | 0x200 | 0x400 | 0x800
FIELDS = "mode ino nlink uid gid size blocks mtime_ns ctime_ns".split()
folder = os.path.join(os.environ["STATE"], "watched")
shutil.rmtree(folder, ignore_errors=True)
os.mkdir(folder)
libc = ctypes.CDLL(None)
events = libc.inotify_init1(os.O_NONBLOCK)
names, known, seen = {}, {}, set()


def metadata(path):
    return {(field, getattr(os.stat(path), "st_" + field)) for field in FIELDS}


def create(prefix):
    for size in (0, 100, 100_000, 3_000_000):
        path = f"{folder}/{prefix}-{size}"
        with open(path, "wb", buffering=0) as file:
            file.write(b"x" * size)
            os.fsync(file.fileno())
        names[libc.inotify_add_watch(events, path.encode(), CHANGES)] = os.path.basename(path)
        known[path] = metadata(path)


def watch(seconds):
    for _ in range(seconds * 20):
        time.sleep(0.05)
        seen.update(f"{os.path.basename(p)}: {field}" for p in known for field, _ in metadata(p) - known[p])


def mark():
    with open(os.environ.get("SYNKTI_CHECKPOINT_MARKER", os.devnull), "w"):
        pass


# The first files meet saves without a marker, and the others meet those with one.
create("unmarked")
watch(3)
create("marked")
open(os.environ["BUSY"], "w").close()
while not os.path.exists(os.environ["RELEASED"]):
    mark()
    watch(1)
watch(1)
print("changed:", sorted(seen))
# Its own change shows that the watches work.
os.chmod(f"{folder}/marked-100", 0o600)
print("events:", [(names[watch], mask) for watch, mask, _, _ in struct.iter_unpack("iIII", os.read(events, 65_536))])
END
