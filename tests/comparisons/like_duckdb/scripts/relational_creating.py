"""Relational API: a relation is created in several ways."""

import duckdb

con = duckdb.connect()
con.execute(
    "CREATE TABLE moons AS SELECT 'Io' AS moon; CREATE VIEW loud AS SELECT upper(moon) AS moon FROM moons"
)
for relation in (
    con.table("moons"),
    con.view("loud"),
    con.values([1, "one"]),
    con.table_function("range", [2]),
    con.from_query("SELECT 2.5 AS x"),
):
    print(relation.columns, relation.fetchall())
