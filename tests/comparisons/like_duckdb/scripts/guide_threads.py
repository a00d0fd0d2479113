"""Guides: threads with a cursor each."""

from concurrent.futures import ThreadPoolExecutor

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE visits (worker INTEGER)")


def visit(worker):
    cursor = con.cursor()
    cursor.execute("INSERT INTO visits VALUES (?)", [worker])
    return cursor.execute("SELECT count(*) FROM visits WHERE worker = ?", [worker]).fetchone()


with ThreadPoolExecutor(4) as pool:
    print(list(pool.map(visit, range(8))))
print(con.sql("SELECT count(*) FROM visits").fetchall())
