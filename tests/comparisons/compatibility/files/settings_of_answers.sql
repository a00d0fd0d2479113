CREATE TABLE t AS FROM (VALUES (1), (NULL), (7), (4)) AS v(x)
SET default_null_order = 'nulls_first'; SET default_order = 'desc'
FROM t ORDER BY x
SELECT list(x ORDER BY x) FROM t
SET integer_division = true
SELECT x / 2 FROM t
SET TimeZone = 'Asia/Tokyo'
SELECT TIMESTAMPTZ '2024-01-01 00:00:00+00'::TEXT FROM t
SET scalar_subquery_error_on_multiple_rows = false
SELECT (SELECT x * 0 FROM t WHERE x > 0)
