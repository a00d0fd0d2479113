"""DB API: the names and types of a result."""

import duckdb

con = duckdb.connect()
con.execute("SELECT 1 AS id, 'x' AS tag, DATE '2031-05-06' AS due")
print([(column[0], str(column[1])) for column in con.description])
print([column[1] == duckdb.NUMBER for column in con.description])
