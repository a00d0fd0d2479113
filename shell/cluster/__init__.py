"""This package implements `duckraft start`, which runs one node, and `duckraft cluster`, for a local cluster."""
