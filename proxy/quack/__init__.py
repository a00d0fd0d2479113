"""Quack, by which one DuckDB attaches another, is served in version 3 (DuckDB 2.0) and version 1 (DuckDB 1.5).

- A session is identified by an ID, and its requests arrive by HTTP on any number of concurrent sockets
  (`connection.py`). They wait in the event loop (`request_handler.py`), and `runner.py` executes their statements. The
  session is a client connection without a socket (`attachment.py`), so connection limits, `KILL` and draining work as
  in the other protocols.
- Uploaded rows are buffered until all have arrived (`streams.py`), so a slow client holds no locks.
- A client fails on a table definition that it cannot bind, or on unexpected types. `tables.py` writes definitions that
  it accepts, and `catalog.py` remembers what each client was sent.
- `wire/` implements the encoding.
"""
