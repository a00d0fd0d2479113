"""The coordination store: a small key-value store with revisions, and the locks, settings and membership built on it.

`store.py` defines the interface, with the semantics of etcd: revisions, compare-and-set transactions, leases and
watches. Locks, settings and membership use nothing else, so they work with all three implementations: etcd (`etcd.py`),
in-process (`local_store.py`), and the built-in Raft store of clusters (`raft_store.py`). One test suite runs on all
three.
"""
