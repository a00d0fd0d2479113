SET preserve_identifier_case = false
CREATE TABLE Big (Col INT, "Kept" INT)
SELECT table_name, column_name FROM duckdb_columns() WHERE NOT internal
SELECT Col AS Other FROM Big
SELECT current_setting('preserve_identifier_case')
SET preserve_identifier_case = true
SELECT 1 AS Other
