CREATE TABLE t AS SELECT range AS x FROM range(5)
BEGIN; CREATE UNIQUE INDEX once ON t (x); CREATE TYPE mood AS ENUM ('ok'); COMMENT ON TABLE t IS 'five'
error: INSERT INTO t VALUES (1)
ROLLBACK
INSERT INTO t VALUES (1)
error: SELECT 'ok'::mood
SELECT comment, index_count FROM duckdb_tables()
