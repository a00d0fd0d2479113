CREATE SCHEMA s; SET schema = 's'
CREATE TYPE size AS ENUM ('S', 'L'); CREATE TYPE box AS STRUCT(inside size); CREATE SEQUENCE numbers
CREATE TABLE t (id INT DEFAULT nextval('numbers'), size size, boxes box[], m MAP(size, size))
INSERT INTO t (size) VALUES ('L') RETURNING *
ALTER TABLE t ADD COLUMN spare size DEFAULT 'S'
SELECT 'S'::size, CAST('L' AS size), enum_range(NULL::size), nextval('numbers'), currval('numbers')
restart
INSERT INTO s.t (size) VALUES ('S') RETURNING size, spare
error: SELECT nextval('numbers')
