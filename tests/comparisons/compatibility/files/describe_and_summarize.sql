CREATE TABLE t (k INT PRIMARY KEY, s TEXT UNIQUE, d DATE DEFAULT '2020-01-01'); INSERT INTO t (k, s) VALUES (1, 'a'), (2, NULL)
DESCRIBE t
DESC SELECT k + 1, s || 'x' AS joined FROM t
SELECT column_name, count, null_percentage FROM (SUMMARIZE SELECT k, s FROM t)
DESCRIBE
CALL pragma_table_info('t')
error: DESCRIBE nosuch
