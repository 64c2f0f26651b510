# HDF5 takes a file for one that it has open if both have the same device and inode.
python3 - <<'END'
import h5py, os, random
from midway import midway

# XFS spreads folders over its groups of inodes, so some new inodes meet old ones wherever the move puts them.
path = lambda number: f"{number % 8}/{number}.h5"
numbers = list(range(80))
for number in numbers:
    os.makedirs(os.path.dirname(path(number)), exist_ok=True)
    with h5py.File(path(number), "w") as file:
        file["number"] = number
random.Random(1).shuffle(numbers)
files = [h5py.File(path(number)) for number in numbers[:40]]
midway()
files += [h5py.File(path(number)) for number in numbers[40:]]
print(sum(file["number"][()] != number for file, number in zip(files, numbers)), "files have the data of another")
END
