# SQLite in WAL mode keeps its database beside the script, and continues its list of steps.
# Traits: resumes saves-beside
python3 helpers/accounts.py wal
