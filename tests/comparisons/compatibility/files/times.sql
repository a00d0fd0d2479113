CREATE TABLE t (moment TIMESTAMPTZ PRIMARY KEY, span INTERVAL); SET TimeZone = 'America/New_York'
INSERT INTO t VALUES ('2024-03-10 01:30', '1 hour'), ('infinity', '1 day')
UPDATE t SET moment = moment + span WHERE isfinite(moment)
restart
SET TimeZone = 'UTC'
SELECT moment::TEXT FROM t
