CREATE TABLE t AS SELECT range AS a, range * 2 AS b, 's' AS c FROM range(4)
SELECT * REPLACE (a + 1 AS a) RENAME (b AS d), twice: a * 2, twice + 1, FROM t
SELECT max(COLUMNS(* EXCLUDE c)), count() FROM t
SELECT c.upper(), [x + a FOR x IN [1, 2] IF x > 1], #1 FROM t
FROM t SELECT c, sum(a) FILTER (b > 2) GROUP BY ALL ORDER BY ALL
SELECT * LIKE 'a%' FROM t ORDER BY a LIMIT 50%
