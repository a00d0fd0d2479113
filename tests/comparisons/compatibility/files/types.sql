CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TYPE pair AS STRUCT(a INT, m mood); CREATE TYPE either AS UNION(n INT, s TEXT)
CREATE TABLE t (m mood, p pair, e either); INSERT INTO t VALUES ('glad', (1, 'sad'), 2), ('sad', NULL, 'x')
FROM t ORDER BY m
error: INSERT INTO t (m) VALUES ('mad')
CREATE TYPE seen AS ENUM (SELECT m::TEXT FROM t ORDER BY 1)
SELECT enum_range(NULL::seen)
DROP TYPE seen; DROP TYPE IF EXISTS seen
