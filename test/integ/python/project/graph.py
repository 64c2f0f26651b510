import dask.array
import synkti
from faults import OPTIONS, meet

x = dask.array.random.default_rng(7).random((400, 400), chunks=200)
sums = (x + x.T).map_blocks(lambda block: meet("graph") or block**2).sum(axis=0)
with synkti.Executor(**OPTIONS) as executor:
    assert (sums.compute(scheduler=executor) == sums.compute(scheduler="sync")).all()
