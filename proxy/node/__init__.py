"""A cluster node: its process, its role in the cluster, and its connections to other nodes (`links/`).

`process.py` assembles the node, which joins the cluster (`join_protocol.py`), announces its liveness (`liveness.py`)
and runs background tasks (`background_tasks.py`). `leadership.py` transfers leadership to another node.
"""
