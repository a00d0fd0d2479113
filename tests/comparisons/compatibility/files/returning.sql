CREATE TABLE t (k INT, s STRUCT(a INT), l INT[])
INSERT INTO t VALUES (1, {a: 2}, [3]), (4, NULL, []) RETURNING k * 2 AS twice, s.a, l[1], t
UPDATE t SET k = k + 1 RETURNING * EXCLUDE (s), 'done'
DELETE FROM t WHERE k > 2 RETURNING COLUMNS('k|l')
error: DELETE FROM t RETURNING sum(k)
