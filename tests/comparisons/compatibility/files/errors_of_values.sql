CREATE TABLE t (small TINYINT, d DECIMAL(3, 1)); INSERT INTO t VALUES (127, 1), (1, 99.9)
error: UPDATE t SET small = small + 1
error: INSERT INTO t VALUES (1, 1), (1, 1000)
error: SELECT error('no') FROM t
SELECT TRY(small + 1::TINYINT), TRY_CAST(d * 9 AS TINYINT) FROM t
FROM t
