"""A node's HTTP server, which is uvicorn, with the monitoring page, metrics, and liveness and readiness checks.

The page has its own thread and event loop (`server.py`), so no statement waits for it and it responds even when
the database does not. It is rendered once a second for all viewers, from in-memory values rather than SQL. Strings
become HTML only through `element` (`html.py`), which escapes them.

The API and Quack build on `client_socket.py`, in the event loop of the other protocols.
"""
