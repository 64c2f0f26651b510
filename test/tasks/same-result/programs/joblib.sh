# The workers of joblib share a large array through a mapped file.
# Traits: continues
cat > main.py <<'END'
import joblib, numpy
from midway import midway

def work(values, step):
    midway()
    return int(values[::step].sum())

values = numpy.arange(500_000)
print(joblib.Parallel(n_jobs=2)(joblib.delayed(work)(values, step) for step in range(1, 7)))
END
python3 main.py
