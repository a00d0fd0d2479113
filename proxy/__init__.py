"""All network code: the wire protocols, traffic between nodes, and the monitoring page.

`lifecycle.py` creates a server (`server.py`), which counts its clients and drains them at shutdown. `connection.py`
represents one client.

One event loop moves bytes, and never calls DuckDB. A worker thread (`workers.py`) handles a client's messages in
order and may block. While messages keep arriving, it reads the socket itself (`direct.py`), because a handoff per
message would add 160 µs to a key lookup. The number of clients is limited, but not the number of threads: a fixed pool
would deadlock when all its threads wait for a lock whose owner needs a thread to commit.
"""
