CREATE TABLE t AS SELECT range AS x FROM range(5000)
ok: FROM duckdb_table_sample('t')
SELECT count(*) FROM t TABLESAMPLE reservoir(10 ROWS) REPEATABLE (1)
