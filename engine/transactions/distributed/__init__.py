"""The protocols for commits and consistent snapshots across replication groups.

They perform no I/O: they yield requests, which `cluster/distributed/connections/step_requests.py` sends to the groups.

- `two_phase_commit.py`: all groups but one prepare the transaction by name. The remaining group commits with a row
  containing that name, which is the decision. Groups that a `SERIALIZABLE` transaction has only read vote first,
  because a failover loses their locks. For a user's `PREPARE TRANSACTION`, the deciding group is prepared too.
- `consistent_snapshot.py`: DuckDB cannot read past versions, so a reader takes a snapshot in each group and then
  confirms that none has changed. No clock orders commits, and no central node takes all snapshots. In return, the
  writers of busy groups wait a few milliseconds for each such query.
"""
