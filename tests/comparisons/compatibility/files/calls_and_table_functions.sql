CREATE TABLE t AS SELECT range AS x FROM range(3)
CALL range(2)
FROM t, range(t.x), unnest([x, 1]) WITH ORDINALITY
FROM query('SELECT sum(x) FROM t')
ok: FROM summary((FROM t))
ok: SELECT stats(x) FROM t
ok: FROM duckdb_memory(), duckdb_temporary_files()
ok: FROM duckdb_dependencies()
