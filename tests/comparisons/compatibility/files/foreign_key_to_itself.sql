CREATE TABLE staff (id INT PRIMARY KEY, boss INT REFERENCES staff (id))
INSERT INTO staff VALUES (1, NULL); INSERT INTO staff VALUES (2, 1), (3, 1)
error: INSERT INTO staff VALUES (4, 9)
error: DELETE FROM staff WHERE id = 1
DELETE FROM staff WHERE id > 1
