CREATE TABLE t AS SELECT range AS id, range % 5 AS g, 'N' || range AS name FROM range(10)
error: CREATE UNIQUE INDEX by_group ON t (g)
CREATE UNIQUE INDEX by_name ON t (lower(name))
error: INSERT INTO t VALUES (11, 0, 'n3')
SELECT index_name, is_unique FROM duckdb_indexes()
DROP INDEX by_name
INSERT INTO t VALUES (11, 0, 'n3')
