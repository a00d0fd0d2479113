"""The dispatch layer takes a session's statement through its stages, to the handler that executes it.

It also has what a session needs between statements: cached plans, open results, and reconnection after a restart.

Start with `lifecycle.py`, then `pipeline.py`.
It may import `cdc` and the layers below.
"""
