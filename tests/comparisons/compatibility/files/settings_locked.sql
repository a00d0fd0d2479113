SET allowed_configs = ['TimeZone']; SET lock_configuration = true
error: SET threads = 1
other error: RESET memory_limit
error: SET lock_configuration = false
SET TimeZone = 'Europe/Paris'
SET VARIABLE x = 1
CREATE SCHEMA s; USE s; CREATE TABLE t AS SELECT 1 AS x
other: FROM s.t
