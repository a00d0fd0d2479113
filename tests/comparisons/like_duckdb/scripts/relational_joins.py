"""Relational API: joins."""

import duckdb

owners = duckdb.sql("FROM (VALUES (1, 'Kim'), (2, 'Raj')) t(id, owner)").set_alias("o")
boats = duckdb.sql("FROM (VALUES (1, 'Tern'), (3, 'Gull')) t(id, boat)").set_alias("b")
print(owners.join(boats, "id").fetchall())
for how in ("left", "right", "outer", "semi", "anti"):
    print(how, owners.join(boats, "o.id = b.id", how=how).order("ALL").fetchall())
print(owners.cross(boats).project("o.owner, b.boat").order("1, 2"))
