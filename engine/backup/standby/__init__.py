"""Standbys: readable databases that follow another database's archive and can be promoted to replace it.

A standby applies its source's commits in batches as commits of its own, each recording the source's log position in a
row of the reference shard (`applier.py`). Its logs, replicas and failovers therefore need no special handling.
Whatever the source left half finished stays so until `PROMOTE` (`standby.py`), which is a single catalog change. Writes
by sessions are rejected at two points: where rows are locked, and where the catalog is saved.
"""
