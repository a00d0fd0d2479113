CREATE TABLE t (k INT PRIMARY KEY, s TEXT); CREATE MACRO twice(x) AS 2 * x
PREPARE put AS INSERT INTO t VALUES ($1, $2)
ok: EXECUTE put(1, 'a'.upper())
ok: EXECUTE put(twice(1), ('b').upper().concat('!'))
ok: EXECUTE put([1, 2].list_sum(), NULL)
PREPARE named AS FROM t WHERE k >= $low AND k <= $high
EXECUTE named(high := (1).add(1), low := 1)
error: EXECUTE named(1)
DEALLOCATE named
error: EXECUTE named(low := 1, high := 2)
