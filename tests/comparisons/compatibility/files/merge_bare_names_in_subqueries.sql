CREATE TABLE stock (id INT PRIMARY KEY, n INT); CREATE TABLE prices AS SELECT 1 AS item, 5 AS price
MERGE INTO stock USING (SELECT 1 AS id) AS s USING (id)
  WHEN NOT MATCHED THEN INSERT VALUES (id, (SELECT price FROM prices WHERE item = id))
MERGE INTO stock USING (SELECT 2 AS id, 3 AS n) AS s ON s.id = stock.id
  WHEN NOT MATCHED THEN INSERT VALUES (id, (SELECT price + n FROM prices))
FROM stock
MERGE INTO stock USING (SELECT 1 AS id, 0 AS n) AS s ON s.id = stock.id
  WHEN NOT MATCHED BY SOURCE AND n > (SELECT min(price) - id FROM prices) THEN UPDATE SET n = (SELECT n * price FROM prices)
FROM stock
