# DuckDB is in the middle of a result and of a transaction, and Polars has its pool of threads.
# Traits: continues
python3 - <<'END'
import duckdb, polars
from midway import midway

database = duckdb.connect("numbers.duckdb", config={"threads": 2})
database.execute("begin; create table numbers as select range as n, range % 7 as kind from range(300000)")
rows = database.execute("select * from numbers order by n")
summarize = lambda part: polars.DataFrame(part, ["n", "kind"], orient="row").group_by("kind").sum().sort("kind").rows()
print(summarize(rows.fetchmany(20000)))
midway()
print(summarize(rows.fetchmany(20000)))
print(database.execute("commit; select sum(n) from numbers").fetchall())
END
