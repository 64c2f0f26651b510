# SQLite in WAL mode moves money between accounts all the time, and continues its list of steps.
# Traits: resumes
python3 helpers/accounts.py wal
