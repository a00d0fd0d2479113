CREATE TABLE t AS SELECT range AS x FROM range(4)
CREATE MACRO plus(a, b := 5) AS a + b; CREATE MACRO both_ways(a) AS a, (a, b) AS a * b
CREATE FUNCTION total(c) AS sum(c) + 1; CREATE MACRO firsts(name, n) AS TABLE FROM query_table(name) ORDER BY ALL LIMIT n
SELECT plus(x), plus(x, b := 1), both_ways(x, 3) FROM firsts('t', 2)
SELECT total(x) FROM t
error: SELECT plus()
DROP FUNCTION total
