CREATE TABLE t AS SELECT range AS x FROM range(6)
SET VARIABLE most = (SELECT max(x) FROM t); SET VARIABLE names = ['x']
SELECT getvariable('most'), COLUMNS(lambda c: c IN getvariable('names')) FROM t WHERE x < 2
DELETE FROM t WHERE x = getvariable('most')
SELECT name, value FROM duckdb_variables()
RESET VARIABLE most
SELECT getvariable('most')
