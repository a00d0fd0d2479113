ATTACH ':memory:' AS side; CREATE TABLE side.t AS SELECT 1 AS x; CREATE VIEW side.a AS FROM t
EXPORT DATABASE side TO '{dir}/out'
BEGIN; IMPORT DATABASE '{dir}/out'
FROM a
ROLLBACK
error: FROM t
