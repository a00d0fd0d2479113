CREATE TABLE t AS FROM (VALUES (1), (2), (NULL)) AS v(x)
SELECT x, x > ALL (FROM t WHERE x < 2), x = ANY (FROM t), EXISTS (FROM t u WHERE u.x > t.x), ARRAY(FROM t u WHERE u.x = t.x) FROM t
SELECT (SELECT sum(t.x + u.x) FROM t u) FROM t
error: SELECT (FROM t)
UPDATE t SET x = (SELECT count(*) FROM t u WHERE u.x <= t.x) + 5
FROM t ORDER BY x LIMIT (SELECT min(x) - 3 FROM t)
