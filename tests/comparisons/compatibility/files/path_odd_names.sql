CREATE SCHEMA "a.b"; CREATE SCHEMA "Or""der"; ATTACH ':memory:' AS "my db"
USE "a.b"; CREATE TABLE "from" AS SELECT 1 AS x; CREATE SEQUENCE "n n"
SELECT x, nextval('"n n"'), current_schema(), current_setting('search_path') FROM "from"
SET search_path = '"Or""der","a.b"'; CREATE TABLE values_too AS FROM "from"
USE "my db"; CREATE TABLE t AS FROM memory."Or""der".values_too
FROM "my db".t
