# SQLite in WAL mode moves money between accounts all the time, and continues its list of steps.
# Traits: continues resumes
python3 helpers/accounts.py wal
