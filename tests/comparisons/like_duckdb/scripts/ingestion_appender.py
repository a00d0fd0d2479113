"""Appender: rows are added one by one."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE ticks (n INTEGER)")
with con.appender("ticks") as appender:
    appender.append_row(1)
    appender.append_rows([(2,), (3,)])
    print(len(con.table("ticks")))
print(con.sql("FROM ticks ORDER BY n").fetchall())
