PRAGMA enable_verification; PRAGMA verify_parallelism
SET debug_force_external = true; SET debug_window_mode = 'separate'; SET debug_asof_iejoin = true
PRAGMA force_compression = 'rle'; SET force_bitpacking_mode = 'for'; SET immediate_transaction_mode = true
CREATE TABLE t AS SELECT range AS x, range % 3 AS g FROM range(50)
SELECT g, sum(x), max(sum(x)) OVER () FROM t GROUP BY g ORDER BY g
UPDATE t SET x = x + 1 WHERE g = 1
PRAGMA disable_optimizer
SELECT count(*) FROM t a JOIN t b USING (x)
PRAGMA enable_optimizer; SET disabled_optimizers = 'join_order,filter_pushdown'
SELECT count(*) FROM t a JOIN t b USING (x) WHERE a.g = 0
