# Writes rows into an open HDF5 file and into an array of Zarr.
# Traits: continues
python3 - <<'END'
import h5py, numpy, zarr
from midway import midway

with h5py.File("rows.h5", "w") as file:
    arrays = file.create_dataset("rows", (20, 1000), "i8", compression="gzip"), zarr.open(
        "rows.zarr", mode="w", shape=(20, 1000), chunks=(5, 1000), dtype="i8"
    )
    for row in range(20):
        for array in arrays:
            array[row] = numpy.arange(1000) * row
        if row == 12:
            midway()
print(h5py.File("rows.h5")["rows"][:].sum(), zarr.open("rows.zarr")[:].sum())
END
