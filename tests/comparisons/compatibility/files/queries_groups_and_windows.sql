CREATE TABLE t AS SELECT range AS x, range % 3 AS g, range % 2 AS h FROM range(24)
SELECT g, h, grouping(g, h), sum(x), median(x), list(x ORDER BY x DESC)[1] FROM t GROUP BY CUBE (g, h)
SELECT DISTINCT ON (g) g, x FROM t ORDER BY g, x DESC
SELECT x, sum(x) OVER (PARTITION BY g ORDER BY x ROWS 1 PRECEDING) FROM t QUALIFY rank() OVER (ORDER BY x) < 6
PIVOT t ON g USING sum(x) GROUP BY h
UNPIVOT (FROM t WHERE x < 2) ON g, h
SELECT count(*) FROM t USING SAMPLE 5 ROWS
