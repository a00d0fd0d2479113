"""Quack, the protocol by which a DuckDB attaches another: version 3 (DuckDB 2.0) and version 1 (DuckDB 1.5).

A session is not a socket here: it has an id, and its requests come by HTTP over any number of them, at the same time.
`connection.py` is a socket, `attachment.py` a session, `running.py` what its statements do, `wire/` the bytes.
"""
