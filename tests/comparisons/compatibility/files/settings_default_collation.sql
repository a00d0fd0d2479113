SET default_collation = 'nocase'
CREATE TABLE t (s TEXT); INSERT INTO t VALUES ('a'), ('A'), ('b')
SELECT count(*) FROM t WHERE s = 'a'
SELECT count(DISTINCT s) FROM t
DELETE FROM t WHERE s = 'B'
