SET enable_view_dependencies = true
CREATE TABLE t (a INT, b INT); CREATE VIEW v AS FROM t; CREATE VIEW w AS FROM v
error: DROP TABLE t
error: DROP VIEW v
error: ALTER TABLE t RENAME TO u
error: CREATE OR REPLACE TABLE t (a INT)
ALTER TABLE t ADD COLUMN c INT
DROP TABLE t CASCADE
SELECT view_name FROM duckdb_views() WHERE NOT internal
