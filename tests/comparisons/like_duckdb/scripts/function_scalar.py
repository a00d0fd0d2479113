"""Function API: SQL calls a Python function."""

import duckdb


def shout(word: str) -> str:
    return word.upper() + "!"


con = duckdb.connect()
con.create_function("shout", shout)
print(con.sql("SELECT shout('fore')").fetchall())
