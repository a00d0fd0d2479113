CREATE TABLE t (x INT); CREATE VIEW v AS FROM t; CREATE INDEX i ON t (x); CREATE SEQUENCE n; CREATE TYPE y AS INT; CREATE MACRO m() AS 1
COMMENT ON TABLE t IS 'a'; COMMENT ON VIEW v IS 'b'; COMMENT ON INDEX i IS 'c'; COMMENT ON SEQUENCE n IS 'd'
COMMENT ON TYPE y IS 'e'; COMMENT ON MACRO m IS 'f'; COMMENT ON COLUMN v.x IS 'g'; COMMENT ON TABLE t IS NULL
restart
SELECT comment FROM duckdb_tables() UNION ALL SELECT comment FROM duckdb_views() WHERE NOT internal
SELECT i.comment, s.comment, y.comment FROM duckdb_indexes() i, duckdb_sequences() s, duckdb_types() y WHERE type_name = 'y'
error: COMMENT ON TABLE nosuch IS 'x'
