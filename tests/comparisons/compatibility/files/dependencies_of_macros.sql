SET enable_macro_dependencies = true
CREATE TABLE t (a INT); CREATE MACRO rows_of_t() AS TABLE FROM t; CREATE MACRO twice(x) AS 2 * x
CREATE MACRO four_times(x) AS twice(twice(x))
error: DROP TABLE t
error: DROP MACRO twice
DROP MACRO twice CASCADE
error: SELECT four_times(1)
DROP MACRO TABLE rows_of_t; DROP TABLE t
