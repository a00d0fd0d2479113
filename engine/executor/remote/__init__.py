"""A session reaches other nodes through sessions of its own: at the primary, and in replication groups.

This package opens them, repeats settings there, and waits out failovers. `cluster/` decides what is sent on them.
"""
