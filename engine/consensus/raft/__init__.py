"""Raft consensus: a log that several servers agree on.

`core.py` is a pure state machine that consumes messages and ticks and produces entries and messages, so it can be
simulated with faults (`tests/faults/simulation/`). `driver.py` adds a thread, a disk (`disk_log.py`) and a transport.
It delivers committed entries to an application: the key space of the coordination store (`node.py`), or the database's
journal (`cluster/replication/journal.py`).
"""
