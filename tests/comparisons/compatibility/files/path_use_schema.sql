CREATE SCHEMA shop; CREATE TABLE shop.items (id INT PRIMARY KEY, name TEXT); CREATE TABLE notes (id INT)
error: FROM items
USE shop
INSERT INTO items VALUES (1, 'pen'), (2, 'ink'), (3, 'pad')
UPDATE items SET name = upper(name) WHERE id = 1
MERGE INTO notes USING items ON notes.id = items.id WHEN NOT MATCHED THEN INSERT VALUES (items.id)
DELETE FROM items USING notes WHERE notes.id = items.id + 1 AND items.id = 2
SELECT items.id, shop.items.name, (SELECT count(*) FROM items) FROM items JOIN notes USING (id)
other error: FROM items
SHOW TABLES
SHOW SCHEMAS
USE main
error: FROM items
