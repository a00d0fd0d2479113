CREATE SCHEMA s; USE s
CREATE TABLE t AS SELECT range AS x FROM range(5)
CREATE VIEW v AS SELECT x FROM t WHERE x > 1
CREATE MACRO next_to(x) AS x + 1
CREATE MACRO total() AS (SELECT sum(x) FROM t)
CREATE MACRO above(n) AS TABLE FROM t WHERE x > n
SELECT next_to(x), total(), x.next_to(), (x * 2).next_to().next_to(), abs(x).next_to() FROM v
FROM above(3)
SELECT schema_name, sql FROM duckdb_views() WHERE NOT internal
ALTER VIEW v RENAME TO w
USE main
FROM s.w
error: SELECT next_to(1)
USE s; DROP MACRO next_to; DROP MACRO TABLE above; DROP VIEW w
error: FROM s.w
