"""Relational API: a Python function maps the rows as a DataFrame."""

import duckdb


def doubled(frame):
    return frame.assign(twice=frame["n"] * 2.0)


print(duckdb.sql("SELECT range AS n FROM range(3)").map(doubled, schema={"n": int, "twice": float}))
