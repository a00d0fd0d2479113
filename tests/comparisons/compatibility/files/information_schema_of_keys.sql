CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE); CREATE TABLE c (p INT REFERENCES p, CHECK (p > 0))
SELECT table_name, constraint_type FROM information_schema.table_constraints
SELECT table_name, column_name FROM information_schema.key_column_usage
SELECT count(*) FROM information_schema.referential_constraints
SELECT schema_name FROM information_schema.schemata WHERE catalog_name = 'memory'
SELECT table_name, has_primary_key, column_count, check_constraint_count FROM duckdb_tables()
