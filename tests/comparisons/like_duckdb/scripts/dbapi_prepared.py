"""DB API: parameters are bound by position, one set or many."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE laps (runner VARCHAR, seconds DOUBLE)")
con.execute("INSERT INTO laps VALUES (?, ?)", ["Ines", 61.5])
con.executemany("INSERT INTO laps VALUES (?, ?)", [["Olu", 59.0], ["Ines", 60.25]])
print(con.execute("SELECT runner FROM laps WHERE seconds < ? ORDER BY 1", [61]).fetchall())
print(con.execute("SELECT $2, $1, $2", ["tick", "tock"]).fetchall())
