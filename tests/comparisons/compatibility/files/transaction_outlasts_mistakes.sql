CREATE TABLE t (x INT PRIMARY KEY)
BEGIN; SET current_transaction_invalidation_policy = 'SYNTACTIC_ERRORS_DO_NOT_INVALIDATE'; INSERT INTO t VALUES (1)
error: FROM nosuch
error: SELEC 1
error: UPDATE t SET nosuch = 1
error: CREATE TABLE t (y INT)
CREATE TABLE u AS FROM t
error: ALTER TABLE u DROP nosuch
FROM t, u
COMMIT
BEGIN
error: FROM nosuch
error: FROM t
ROLLBACK
SET default_transaction_invalidation_policy = 'SYNTACTIC_ERRORS_DO_NOT_INVALIDATE'
BEGIN; INSERT INTO t VALUES (2)
error: SELECT nosuch FROM t
FROM t
error: SELECT 'x'::INT
error: FROM t
ROLLBACK
error: SET default_transaction_invalidation_policy = 'never'
