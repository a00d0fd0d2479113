"""The protocol for moving rows while they are in use. It performs no I/O.

A task builds *shadows*: copies of its tables under the same names in other files. Indexes therefore keep their names,
foreign keys keep their parents, and the switch is a single catalog change. The same steps apply to the metadata group
and to replication groups, each of which is called a *site*.

The WAL contains statements, which cannot be replayed on a different layout. Instead, `rules.py` tracks the shard keys
that commits have locked (`transactions/watches.py`) and copies the current rows for those keys. Where the keys are
unknown, as after a bulk load or a failover, it compares digests of both sides. The initial copy is thus only an
optimization and need not survive a crash. Reversing a task uses the same rules with the sides swapped.
"""
