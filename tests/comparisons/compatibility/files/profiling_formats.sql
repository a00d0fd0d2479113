CREATE TABLE t AS SELECT range AS x FROM range(10)
SET profiling_output = '{dir}/tree.txt'; PRAGMA enable_profiling
FROM t WHERE x = 3
SET enable_profiling = 'no_output'; SET profiling_mode = 'detailed'; SET profiling_coverage = 'all'
UPDATE t SET x = 0
RESET enable_profiling
SELECT content LIKE '%Total Time%' FROM read_text('{dir}/tree.txt')
error: SET enable_profiling = 'nosuch'
