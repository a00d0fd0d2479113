"""A node's HTTP server: the dashboard, metrics, and liveness and readiness checks.

It has its own thread and event loop (`server.py`), so no statement waits for it and it responds even when the database
does not. The dashboard is rendered once a second for all viewers, from in-memory values rather than SQL. Strings become
HTML only through `element` (`html.py`), which escapes them.
"""
