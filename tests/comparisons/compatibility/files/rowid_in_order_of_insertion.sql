CREATE TABLE t (s TEXT); INSERT INTO t VALUES ('a'), ('b'), ('c'), ('d')
SELECT rowid, s FROM t
SELECT s FROM t WHERE rowid = 2
