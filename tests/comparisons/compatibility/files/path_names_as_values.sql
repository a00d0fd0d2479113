CREATE SCHEMA s; CREATE TABLE t AS SELECT 1 AS a; CREATE TABLE s.t AS SELECT 2 AS a; CREATE SEQUENCE q; CREATE SEQUENCE s.q START 50
CREATE MACRO rows_of(n, name) AS TABLE FROM query_table(name) LIMIT n; SET VARIABLE n = 't'
PREPARE p AS FROM t WHERE a > ?
USE s
FROM rows_of(1, 't'), rows_of(1, t), rows_of(1, name := 't'), query_table(t)
FROM histogram_values(t, a)
SELECT histogram(t) FROM (SELECT a AS t FROM t)
FROM query_table(getvariable('n')), query_table('t' || ''), query('FROM ' || 't')
CREATE TABLE u AS SELECT 3 AS a; SET VARIABLE n = 'u'
FROM query_table(getvariable('n')), query_table('t' || ''), query('FROM ' || 't')
SELECT nextval(('q')) AS n
WITH RECURSIVE t AS (FROM t) FROM t
WITH RECURSIVE t AS (FROM t UNION SELECT a + 1 FROM t WHERE a < 4) FROM t
EXECUTE p(0)
PREPARE o AS FROM t
RESET search_path
EXECUTE p(0)
EXECUTE o
