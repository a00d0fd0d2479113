ATTACH ':memory:' AS side; CREATE TABLE side.t AS SELECT 1 AS x
BEGIN; INSERT INTO side.t VALUES (2); CREATE TABLE side.u (x INT)
other: FROM side.t
ROLLBACK
FROM side.t
error: FROM side.u
