"""Online resharding: the statements, their tasks, and each database's part in a task.

`statements.py` registers a task for the requested layout (`requested_layouts.py`), and `runner.py` advances it through
its stages on the metadata group's primary. `mover.py` sends the requests of the protocol in
`engine/cluster/resharding/protocol/`, and `site/` serves them. All moved rows pass through that primary.

`planner.py` leaves a shard in place if few rows leave it. DuckDB cannot hide rows from the user's SQL, so those rows
are deleted during the switch while statements wait, at a microsecond each. Other statements pay one comparison after
taking their lock or snapshot (`executor/layout_changes.py`).
"""
