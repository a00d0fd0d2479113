CREATE TABLE t AS SELECT range AS x FROM range(100)
CALL enable_profiling(format := 'json', save_location := '{dir}/p.json', coverage := 'all', metrics := ['query.sql'])
INSERT INTO t VALUES (1)
SELECT max(x) FROM t
PRAGMA disable_profiling
FROM '{dir}/p.json'
CALL disable_profiling()
