CREATE TABLE t (k INT PRIMARY KEY, v TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b')
PREPARE moved AS UPDATE t SET k = k + ? WHERE v = ? RETURNING k
EXECUTE moved(10, 'a')
PREPARE some_rows AS FROM t ORDER BY k LIMIT $1 OFFSET $2
EXECUTE some_rows(1, 1)
error: EXECUTE moved('x', 'a')
error: PREPARE bad AS FROM nosuch
SELECT name FROM duckdb_prepared_statements()
