"""A participant is the executor's interface to the shards of a table, wherever they are stored.

`interface.py` defines the calls. `local.py` answers them from the shard files of this process. For a distributed table,
`cluster/distributed/remote.py` sends them to its groups, where `requests.py` passes them to a local participant.

The interface works on statements, not rows. A group shards its part of a table again under its own catalog, so to the
executor it is one large shard, and calls for single rows would add round trips.
"""
