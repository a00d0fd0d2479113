CREATE TABLE t (id INT PRIMARY KEY, mail TEXT UNIQUE, a INT, b INT, UNIQUE (a, b))
INSERT INTO t SELECT range, 'm' || range, range, NULL FROM range(20)
error: INSERT INTO t VALUES (50, 'm3', 0, 0)
error: INSERT INTO t VALUES (50, 'x', 1, 1), (51, 'y', 1, 1)
error: UPDATE t SET mail = 'm1' WHERE id = 2
DELETE FROM t WHERE mail = 'm1'
UPDATE t SET mail = 'm1' WHERE id = 2
restart
error: INSERT INTO t VALUES (60, 'm1', NULL, NULL)
SELECT constraint_type, constraint_column_names FROM duckdb_constraints()
