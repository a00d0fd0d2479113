CREATE TABLE t AS SELECT 1 AS x; COPY t TO '{dir}/t.csv'
SET enable_external_access = false
error: FROM '{dir}/t.csv'
error: COPY t FROM '{dir}/t.csv'
error: SET enable_external_access = true
INSERT INTO t SELECT range FROM range(3)
SELECT count(*) FROM t
