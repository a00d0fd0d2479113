CREATE TABLE t AS SELECT range AS k, repeat('x', range % 9) AS s FROM range(150000)
BEGIN; UPDATE t SET s = NULL WHERE k % 2 = 0; DELETE FROM t WHERE k % 3 = 0; INSERT INTO t FROM t WHERE k < 5000
SELECT count(*), count(s), sum(k) FROM t
COMMIT; CHECKPOINT
restart
SELECT count(*), count(s), sum(k) FROM t
