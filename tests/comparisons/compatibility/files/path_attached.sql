CREATE TABLE home (x INT); INSERT INTO home VALUES (1), (2)
ATTACH ':memory:' AS side; USE side
error: FROM home
error: FROM main.home
error: DROP TABLE home
CREATE TABLE t (k INT PRIMARY KEY); INSERT INTO t FROM memory.home
CREATE SCHEMA inner_one; CREATE TABLE inner_one.u AS FROM t
CREATE SEQUENCE numbers; CREATE TYPE mood AS ENUM ('ok')
CREATE TABLE child (k INT REFERENCES t (k), n INT DEFAULT nextval('numbers'), m mood)
INSERT INTO child (k) VALUES (2) RETURNING *
CREATE VIEW v AS FROM t; CREATE INDEX i ON inner_one.u (k)
SELECT database_name, sql FROM duckdb_views() WHERE NOT internal
SHOW TABLES
SHOW TABLES FROM inner_one
USE side.inner_one
FROM u, v, side.u AS again
DROP INDEX i
CHECKPOINT
error: DETACH side
USE memory; DETACH side
FROM home
