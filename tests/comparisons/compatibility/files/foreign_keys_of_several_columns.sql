CREATE SCHEMA s; CREATE TABLE s.p (a INT, b TEXT, n INT, PRIMARY KEY (a, b)); INSERT INTO s.p VALUES (1, 'x', 0), (2, 'y', 0)
CREATE TABLE s.c (id INT PRIMARY KEY, b TEXT, a INT, FOREIGN KEY (a, b) REFERENCES s.p (a, b))
INSERT INTO s.c VALUES (1, 'x', 1), (2, NULL, 9)
error: INSERT INTO s.c VALUES (3, 'y', 1)
UPDATE s.p SET n = 1
error: TRUNCATE s.p
error: CREATE TABLE s.bad (n INT REFERENCES s.p (n))
SELECT table_name, constraint_type, referenced_table FROM duckdb_constraints() WHERE constraint_type = 'FOREIGN KEY'
