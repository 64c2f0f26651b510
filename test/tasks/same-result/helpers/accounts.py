"""Keeps an SQLite database busy with transactions, whose result is always the same. The argument is its journal mode."""
import os
import sqlite3
import sys
import time

from midway import is_released

database = sqlite3.connect(os.path.join(os.environ["STATE"], "accounts.db"))
database.executescript(f"""
    pragma journal_mode = {sys.argv[1]}; pragma synchronous = off;
    create table if not exists accounts (id integer primary key, balance, padding);
""")
(count,) = database.execute("select count(*) from accounts").fetchone()
print("resumes at", count, file=sys.stderr)
while count < 400:
    if count != 200 or is_released():
        database.execute("insert into accounts values (?, 100, zeroblob(2000))", (count,))
        count += 1
    else:
        time.sleep(0.002)
    database.execute("update accounts set balance = balance - 1 where id = 0")
    database.execute("update accounts set balance = balance + 1 where id = ?", (count - 1,))
    database.commit()
print(database.execute("select count(*), sum(balance) from accounts").fetchall())
print(database.execute("pragma integrity_check").fetchall())
