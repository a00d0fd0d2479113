"""DB API: a connection is read-only."""

import duckdb

with duckdb.connect(database="ledger.db", read_only=False) as con:
    con.execute("CREATE TABLE entries AS SELECT 5 AS cents")
with duckdb.connect(database="ledger.db", read_only=True) as con:
    print(con.execute("FROM entries").fetchall())
    for statement in ("DELETE FROM entries", "DROP TABLE entries"):
        try:
            con.execute(statement)
        except duckdb.Error:
            print("refused")
