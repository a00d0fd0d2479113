"""`SUBSCRIBE`: change data capture from the archived WAL.

A subscription reads one *feed* at a time, and `net_changes.py` turns its old and new rows into what the subscriber
gets.

- `captured_feed.py` reads the rows that commits have logged for subscribed tables (`catalog/capture.py`). For
  distributed tables it merges the logs of all replication groups (`logs.py`).
- `copies.py` replays the WAL on a private copy of the database. That serves snapshots, positions from before a table
  was captured, and DDL that rewrites rows. `replayed_rows.py` finds what each operation changes. While the shard files
  do not reflect a table's state, `decoder.py` suspends that, and later compares the table with a copy.
"""
