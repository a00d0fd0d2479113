CREATE SCHEMA a
error: USE nosuch
error: USE memory.nosuch
error: USE temp
error: SET schema = 'a,main'
error: SET schema = ''
error: SET search_path = 'a,nosuch'
error: SET search_path = '"a'
error: SET search_path = a, main
error: SET GLOBAL search_path = 'a'
SET search_path = ''
SET schema 'A'
SET search_path TO DEFAULT
PRAGMA search_path = 'a'
SELECT current_schema()
