CREATE TABLE parent (id INT PRIMARY KEY, code TEXT UNIQUE); INSERT INTO parent SELECT range, 'c' || range FROM range(9)
CREATE TABLE child (id INT PRIMARY KEY, parent INT REFERENCES parent, code TEXT REFERENCES parent (code))
INSERT INTO child VALUES (1, 5, 'c2'), (2, NULL, NULL)
error: INSERT INTO child VALUES (3, 77, NULL)
error: UPDATE child SET code = 'none'
error: DELETE FROM parent WHERE id = 2
error: DROP TABLE parent
DELETE FROM parent WHERE id = 3
restart
error: UPDATE parent SET id = 50 WHERE id = 5
DROP TABLE child; DROP TABLE parent
