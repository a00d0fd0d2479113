CREATE TABLE t AS SELECT range AS x FROM range(5)
ATTACH '{dir}/side.db'; CREATE TABLE side.u AS FROM t WHERE x > 1; DETACH side
ATTACH '{dir}/side.db' AS again (READ_ONLY)
error: INSERT INTO again.u VALUES (1)
DELETE FROM t WHERE x IN (FROM again.u)
ATTACH IF NOT EXISTS ':memory:' AS again; ATTACH ':memory:' AS copied
COPY FROM DATABASE memory TO copied
FROM copied.t
SHOW DATABASES
