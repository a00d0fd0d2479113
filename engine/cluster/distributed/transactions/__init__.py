"""Transactions across replication groups: their snapshots (`consistent_snapshots.py`), and how they end.

The metadata group takes part in a commit like any other group (`transaction_control.py`,
`connections/metadata_group.py`).
"""
