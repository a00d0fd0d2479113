ATTACH ':memory:' AS one; ATTACH ':memory:' AS two; CREATE SCHEMA two.s
CREATE TABLE one.a AS SELECT 1 AS x; CREATE TABLE two.s.b AS SELECT 2 AS y; CREATE TABLE c AS SELECT 3 AS z; CREATE MACRO one.m() AS 4
SET search_path = 'one,two.s,memory.main'
SELECT *, m() FROM a, b, c, s.b AS again
INSERT INTO c FROM b; UPDATE a SET x = (SELECT sum(z) FROM c)
FROM a
SHOW TABLES
