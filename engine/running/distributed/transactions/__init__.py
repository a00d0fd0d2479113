"""Transactions across replication groups: their snapshots (`moments.py`), and how they end.

The metadata group takes part in a commit like any other group (`ending.py`, `connections/home.py`).
"""
