CREATE TABLE t (s TEXT COLLATE NOCASE.NOACCENT, g TEXT COLLATE de); INSERT INTO t VALUES ('Ä', 'z'), ('a', 'ä'), ('B', 'b')
SELECT count(*), count(DISTINCT s) FROM t WHERE s = 'A'
SELECT g FROM t ORDER BY g
SELECT count(*) FROM t a JOIN t b USING (s)
DELETE FROM t WHERE s = 'b'
SELECT count(*) > 100 FROM pragma_collations()
