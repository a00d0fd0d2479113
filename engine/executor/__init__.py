"""Statement execution: the dispatch table (`dispatch/pipeline.py`) and a handler for each kind of statement.

The statements of a session share its `Context` (`context.py`). The subpackages are layered, from `cluster/partitions/`
and `cluster/resharding/` at the top to `queries/` at the bottom; pyproject.toml has the order. On a primary, the check
whether to forward a statement costs one or two microseconds.
"""
