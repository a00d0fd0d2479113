"""A coordinator's sessions in the replication groups, and the requests that it sends on them.

`replicas.py` chooses the node that serves a read; a replica takes its snapshot while its primary pauses commits.
Statements on distributed tables do not consult the metadata group's primary, so each group rejects coordinators that
have not yet seen its latest DDL (`executor/remote/stale_plans.py`).
"""
