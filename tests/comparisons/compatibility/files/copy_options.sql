CREATE TABLE t AS SELECT range AS x, CASE WHEN range > 0 THEN DATE '2020-01-01' + range::INT END AS d FROM range(3)
COPY (FROM t ORDER BY x) TO '{dir}/t.csv.gz' (NULL 'none', DATEFORMAT '%d.%m.%Y', FORCE_QUOTE *)
COPY t FROM '{dir}/t.csv.gz' (NULL 'none', DATEFORMAT '%d.%m.%Y', HEADER)
COPY t TO '{dir}/t.parquet' (COMPRESSION zstd, ROW_GROUP_SIZE 2); INSERT INTO t FROM read_parquet('{dir}/t.parquet')
PREPARE out AS COPY (FROM t WHERE x = $1) TO '{dir}/one.json' (ARRAY true)
ok: EXECUTE out(1)
FROM '{dir}/one.json'
