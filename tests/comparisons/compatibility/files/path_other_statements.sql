CREATE SCHEMA s; USE s; CREATE TABLE t (k INT PRIMARY KEY, v TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b')
DESCRIBE t
SHOW t
PRAGMA table_info('t')
SELECT column_name, min FROM (SUMMARIZE t)
COMMENT ON TABLE t IS 'pairs'; COMMENT ON COLUMN t.v IS 'value'
SELECT comment FROM duckdb_tables() UNION ALL SELECT comment FROM duckdb_columns() WHERE table_name = 't'
COPY t TO '{dir}/t.csv'; TRUNCATE t; COPY t FROM '{dir}/t.csv'
PREPARE one AS FROM t WHERE k = $1
EXECUTE one(2)
CREATE INDEX by_value ON t (v); DROP INDEX by_value
VACUUM ANALYZE t
ok: EXPLAIN UPDATE t SET v = 'c'
ALTER TABLE t RENAME TO u
FROM s.u
