"""This package takes a session's statement through its stages, to the handler that executes it.

It also has what a session needs between statements: cached plans, open results, and reconnection after a restart.

Start with `pipeline.py`.
It may import `cluster`, `postgres` and the layers below.
"""
