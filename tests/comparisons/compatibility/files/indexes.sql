CREATE TABLE t AS SELECT range AS a, 'v' || range % 5 AS b FROM range(50)
CREATE INDEX one ON t (a); CREATE INDEX IF NOT EXISTS one ON t (b); CREATE INDEX two ON t USING art (b, (a + 1))
error: CREATE INDEX one ON t (b)
error: CREATE INDEX three ON t (nosuch)
UPDATE t SET a = a + 100 WHERE b = 'v1'; DELETE FROM t WHERE a < 10
restart
SELECT count(*) FROM t WHERE a = 111
SELECT index_name, expressions, sql FROM duckdb_indexes()
