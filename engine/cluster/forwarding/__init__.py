"""Statement routing in a cluster: which statements run locally, which on the primary, and what they wait for.

`forwarding.py` is the entry point, and `destination.py` decides by statement kind and names. Reads wait for the replica
(`executor/remote/read_consistency.py`), or go to the primary while it is lagging (`replica_lag.py`). Writes use a
session on the primary (`executor/remote/primary_session.py`, `proxy/node/sessions.py`). A forwarded statement keeps a
local counterpart without rows, which protocols, limits and `KILL` act on. Local files and temporary tables are sent
along as rows (`row_shipping.py`).
"""
