"""`duckraft start` runs one node, and `duckraft cluster` manages a local cluster."""
