"""Relational API: tables and views are made and changed."""

import duckdb
from duckdb import ColumnExpression, ConstantExpression

duckdb.sql("SELECT 1 AS room, 'free' AS state").create("rooms")
rooms = duckdb.table("rooms")
rooms.insert((2, "free"))
duckdb.values([3, "closed"]).insert_into("rooms")
rooms.update({"state": ConstantExpression("taken")}, condition=ColumnExpression("room") == 2)
rooms.filter("state <> 'free'").create_view("unavailable")
print(duckdb.sql("FROM unavailable ORDER BY room"))
print(rooms.query("r", "SELECT max(room) FROM r").fetchall())
