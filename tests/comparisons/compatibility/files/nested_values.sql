CREATE TABLE t (k INT, a INT[2], m MAP(TEXT, INT[]), j JSON, v VARIANT)
INSERT INTO t SELECT range, [range, 1], MAP {'k': [range]}, {n: range}, range FROM range(4)
UPDATE t SET m = MAP {'z': []}, v = 'text' WHERE k IN (SELECT max(k) FROM t)
SELECT k, array_inner_product(a::FLOAT[2], [1, 1]::FLOAT[2]), m, j ->> 'n', variant_typeof(v) FROM t
SELECT unnest(map_values(m), recursive := true) FROM t
error: INSERT INTO t (a) VALUES ([1])
