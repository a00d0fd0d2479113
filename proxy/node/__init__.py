"""A cluster node: its process, its role in the cluster, and its connections to other nodes (`links/`).

`process.py` assembles the node, which joins the cluster (`joining.py`), announces its liveness (`attendance.py`) and
runs background tasks (`duties.py`). `office.py` transfers leadership to another node.
"""
