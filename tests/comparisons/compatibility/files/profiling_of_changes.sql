CREATE TABLE t (x INT)
PRAGMA enable_profiling = 'json'; PRAGMA profiling_output = '{dir}/p.json'; SET profiling_coverage = 'ALL'
INSERT INTO t SELECT range FROM range(9)
other: SELECT query.sql FROM '{dir}/p.json'
SET enable_profiling = 'no_output'
