"""Statement routing in a cluster: which statements run locally, which on the primary, and what they wait for.

`forwarding.py` is the entry point, and `destination.py` decides by statement kind and names. Reads wait for the replica
(`read_consistency.py`), or go to the primary while it is lagging (`being_behind.py`). Writes use a session on the
primary (`at_primary.py`, `proxy/node/sessions.py`). A forwarded statement keeps a local counterpart without rows, which
protocols, limits and `KILL` act on. Local files and temporary tables are sent along as rows (`carried_rows.py`).
"""
