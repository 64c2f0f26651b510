# Reads local data at its usual path, and a secret. One file is open, and one is mapped, during the interruption.
# Traits: continues has-inputs
python3 - << 'END'
import hashlib, mmap, os, pathlib
from midway import midway

with open("data/large", "rb", buffering=0) as stream, open("data/rows/1", "rb") as small:
    mapped = mmap.mmap(small.fileno(), 0, prot=mmap.PROT_READ)
    digest = hashlib.sha256(stream.read(1_000_000))
    entries = os.scandir("data/rows")
    names = [next(entries).name]
    midway()
    digest.update(stream.readall())
    print(digest.hexdigest(), mapped[:], sorted(names + [entry.name for entry in entries]))
print(sorted((str(path), path.stat().st_size, path.stat().st_mtime) for path in pathlib.Path("data").rglob("*") if path.is_file()))
END
find -L data -type f | sort | xargs -d '\n' cksum
data/tool
echo 'a cache beside the data' > data/cache && cat data/cache
echo "$TOKEN" | cksum
