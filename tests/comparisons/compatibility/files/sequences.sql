CREATE SEQUENCE down INCREMENT BY -2 MINVALUE 0 MAXVALUE 4 CYCLE; CREATE SEQUENCE short MAXVALUE 2
SELECT nextval('down') FROM range(5)
error: SELECT currval('short')
SELECT nextval('short'), nextval('short')
error: SELECT nextval('short')
CREATE OR REPLACE SEQUENCE short START 7
SELECT sequence_name, start_value, increment_by, cycle FROM duckdb_sequences()
DROP SEQUENCE IF EXISTS down
