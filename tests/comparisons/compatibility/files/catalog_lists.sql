CREATE TABLE t (k INT PRIMARY KEY, v DECIMAL(6, 2) DEFAULT 1 NOT NULL); CREATE INDEX i ON t (v); CREATE VIEW w AS FROM t
SELECT table_name, table_type FROM information_schema.tables
SELECT table_name, column_name, data_type, is_nullable, column_default FROM information_schema.columns
SELECT type, name, sql FROM sqlite_master
SELECT relname, relkind FROM pg_class WHERE relname IN ('t', 'i', 'w')
PRAGMA show_tables
PRAGMA table_info(t)
ok: PRAGMA storage_info('t')
ok: PRAGMA database_size
ok: PRAGMA version
