SELECT current_schema(), current_database(), current_schemas(true), current_schemas(false), current_setting('search_path')
CREATE SCHEMA a; CREATE SCHEMA "B c"; ATTACH ':memory:' AS side
SET search_path = 'a,"B c",side'
SELECT pg_catalog.current_schema(), current_schema, current_catalog, current_schemas(true), current_setting('search_path'), current_setting('schema')
SELECT name, value FROM duckdb_settings() WHERE name IN ('schema', 'search_path')
SELECT in_search_path('memory', 'a'), in_search_path('side', 'main'), in_search_path('side', 'a')
CREATE TABLE here AS SELECT current_schema()
FROM here
SELECT table_name FROM information_schema.tables WHERE table_schema = current_schema()
USE side
SELECT current_database(), pg_catalog.current_schema(), current_setting('search_path')
RESET search_path
SELECT current_database(), current_schema()
