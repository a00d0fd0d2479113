CREATE SCHEMA s; USE s; CREATE TABLE t (x INT)
error: DROP SCHEMA s
DROP SCHEMA s CASCADE
CREATE TABLE u (x INT)
SELECT schema_name, table_name FROM duckdb_tables()
SELECT current_schema()
