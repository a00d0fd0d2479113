CREATE TABLE 'quoted' (x INT)
INSERT INTO 'quoted' VALUES (1)
FROM 'quoted'
DROP TABLE 'quoted'
