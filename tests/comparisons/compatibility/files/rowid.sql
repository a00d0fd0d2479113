CREATE TABLE t AS SELECT range % 4 AS x FROM range(12)
SELECT count(DISTINCT rowid), typeof(min(rowid)) FROM t
DELETE FROM t WHERE rowid NOT IN (SELECT min(rowid) FROM t GROUP BY x)
UPDATE t SET x = x + 10 WHERE rowid = (SELECT rowid FROM t WHERE x = 2)
SELECT a.x FROM t a JOIN t b ON a.rowid = b.rowid
error: UPDATE t SET rowid = 1
