CREATE TYPE mood AS ENUM ('ok'); CREATE MACRO twice(x) AS 2 * x; CREATE TABLE t (m mood, n INT DEFAULT twice(2))
error: DROP MACRO twice
INSERT INTO t (m) VALUES ('ok') RETURNING n
