"""`duckraft start`, which runs one cluster node, and `duckraft cluster`, which runs a whole cluster locally."""
