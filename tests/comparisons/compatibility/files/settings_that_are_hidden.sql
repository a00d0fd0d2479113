ok: SELECT count(*) FROM duckdb_settings(debug := true)
SET debug_checkpoint_abort = 'none'; SET debug_verify_serializer = true; PRAGMA disable_verification
CREATE TABLE t AS SELECT range AS x FROM range(5); UPDATE t SET x = x + 1 WHERE x IN (FROM t)
FROM t
