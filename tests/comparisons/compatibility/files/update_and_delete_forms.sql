CREATE TABLE t AS SELECT range AS k, range * 2 AS v FROM range(10); CREATE TABLE s AS SELECT range AS k FROM range(3)
UPDATE t SET (k, v) = (v, k) WHERE k > 7
UPDATE t AS x SET v = (SELECT max(k) FROM s WHERE s.k < x.k) FROM s WHERE s.k = x.k RETURNING x.k, v
DELETE FROM t USING s WHERE t.k = s.k + 4 RETURNING *
TRUNCATE s
FROM t
