CREATE TABLE t AS SELECT 'c' || range % 2 AS c, 2000 + range % 3 AS y, range AS n FROM range(12)
CREATE TYPE years AS ENUM ('2000', '2001'); CREATE SCHEMA s; CREATE TABLE s.u AS FROM t; CREATE TYPE s.few AS ENUM ('2002')
PIVOT t ON y IN years USING sum(n) AS total, count(*)
FROM t PIVOT (max(n) FOR y IN (2000, 2002) GROUP BY c)
ok: INSERT INTO t SELECT c, y::INT, n FROM (UNPIVOT (PIVOT t ON y USING min(n)) ON COLUMNS('^2') INTO NAME y VALUE n)
USE s
PIVOT u ON y IN few USING sum(n)
