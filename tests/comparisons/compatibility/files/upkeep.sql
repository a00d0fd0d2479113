CREATE TABLE t AS SELECT range AS x FROM range(10)
VACUUM; VACUUM t; VACUUM ANALYZE t (x); ANALYZE; ANALYSE t
error: ANALYZE nosuch
CREATE TEMPORARY SECRET s (TYPE http, BEARER_TOKEN 'x'); DROP SECRET s
ok: CALL enable_logging(); CALL disable_logging(); CALL truncate_duckdb_logs()
LOAD json
