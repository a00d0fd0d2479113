CREATE TABLE t AS SELECT range AS x, 'a,"' || range AS s, range % 2 AS p FROM range(8)
COPY t TO '{dir}/t.csv' (HEADER false, DELIMITER '|'); COPY t (x) TO '{dir}/t.json'
COPY t TO '{dir}/parts' (FORMAT parquet, PARTITION_BY p)
COPY t FROM '{dir}/t.csv' (HEADER false, DELIMITER '|'); COPY t (x) FROM '{dir}/t.json'
FROM t
FROM '{dir}/parts/*/*.parquet'
error: COPY t FROM '{dir}/nosuch.csv'
