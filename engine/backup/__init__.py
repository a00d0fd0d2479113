"""Continuous archiving and point-in-time recovery.

An archive consists of base backups and one log, in the same format for a single server and a cluster. Every prefix of
that log is a state that a crash could have left. A restore therefore replays up to its target, and ordinary crash
recovery does the rest when the directory is opened.

- `sources.py`: in a cluster, the archived log is the Raft log, whose records carry timestamps while archiving is on. An
  embedded database timestamps its WAL and catalogs with one clock and merges them (`gateway/services/merged_logs.py`),
  which costs each commit one clock read.
- `relay.py` writes a segment every second to a spool on the local disk and uploads it from there, with one thread for
  each step (`shipper.py`). Logs wait only for the spool, because the Raft log is held in memory and cannot wait for a
  remote store. Only committed records are sent, so an old and a new primary may overlap without fencing. Replicas spool
  whatever fails to reach the archive, since one of them may become the primary.
- `base_backups.py` copies the shards one at a time, each after a checkpoint, and the log makes the copies consistent. A
  busy shard is quiesced for its checkpoint (`transactions/quiesce.py`).
- `divergence.py` compares the end of the archive with the database's own log at startup. A database that was reverted
  to an earlier state starts a new timeline.
- `replay.py` and `point_in_time.py` produce the directory of an embedded database, from which a cluster can be
  initialized (`cluster/replication/bootstrap.py`).
- `clusters.py`: each replication group archives next to the metadata group (`proxy/node/archive_coordinator.py`), and a
  restore takes all groups to the same time. Because clocks differ, sessions between nodes carry the latest known time
  (`proxy/node/clock_propagation.py`), so no commit is timestamped before its causes.
- `salvage/` copies a directory or an archive past records that cannot be replayed.
- `RESTORE TABLE` and `VERIFY BACKUP` restore into the scratch directory (`scratch_database.py`).

Start with `archiver.py`.
It may import `cluster` and the layers below.
"""
