CREATE SCHEMA s; CREATE TABLE s.t AS SELECT 1 AS x
BEGIN; USE s; INSERT INTO t VALUES (2); SET threads = 1; SET wal_autocheckpoint = '1GB'; SET VARIABLE n = (SELECT count(*) FROM t)
error: INSERT INTO t VALUES ('x')
ROLLBACK
SELECT x, getvariable('n') FROM t
