"""Relational API: operations on sets."""

import duckdb

low, high = duckdb.sql("SELECT range AS n FROM range(4)"), duckdb.sql("SELECT range AS n FROM range(2, 6)")
for relation in (low.union(high), low.union(high).distinct(), low.except_(high), low.intersect(high)):
    print(relation.order("n").fetchall())
