"""The size and load of shards, groups and nodes. Nothing here runs until it is requested.

A statement pays only for being counted, and `monitoring/samples.py` keeps a few statements with their parameters. On
request, `accesses.py` finds their tables and keys, and `survey.py` aggregates over all nodes. Load is recorded per key
rather than per shard, so it is correct immediately after a split, and stale statistics cannot cause a second split.

`metrics.py`, `machine.py` and `group_replicas.py` report the state of a database, `inactive_alerts.py` which alerts
that rules out, and `checksums.py` its contents.
"""
