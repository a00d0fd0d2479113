PRAGMA disable_checkpoint_on_shutdown
PRAGMA wal_autocheckpoint = '1TB'
SET checkpoint_threshold = '10.0 GB'
SELECT current_setting('wal_autocheckpoint')
SET wal_autocheckpoint_entries = 10
error: SET checkpoint_threshold = 'much'
CREATE TABLE t AS SELECT range AS x FROM range(100)
PRAGMA force_checkpoint
restart
PRAGMA enable_checkpoint_on_shutdown
SET debug_skip_checkpoint_on_commit = true
RESET checkpoint_threshold
SELECT sum(x) FROM t
