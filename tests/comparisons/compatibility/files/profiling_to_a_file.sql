CREATE TABLE t AS SELECT range AS x FROM range(100)
PRAGMA enable_profiling = 'json'; PRAGMA profiling_output = '{dir}/profile.json'
SELECT x % 2, sum(x) FROM t GROUP BY ALL
PRAGMA disable_profiling
SELECT query.sql, query.total_time > 0, len(operator) FROM '{dir}/profile.json'
SELECT current_setting('enable_profiling')
