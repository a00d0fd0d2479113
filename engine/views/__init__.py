"""Materialized views are refreshed as a whole (`materialized_views.py`), or maintained incrementally.

An incremental view is an ordinary view, so it always means its query. Stored rows only make reading it faster. What is
stored is a *core*: the joins, filters, groups and partial aggregates of one SELECT (`definition.py`). A view has one or
more cores, and the rest of its query is evaluated on reading (`analysis.py`).

- Writers append the old and new rows of each table of a core to a *delta table* (`catalog/capture.py`). They evaluate
  nothing of the view and take no lock for it.
- A *state table* has the core's groups as they were before those deltas.
- A statement that reads the view, or asks what a core can answer, is rewritten to merge both in one snapshot
  (`query_rewrite.py`, `delta_merge.py`). What it asks is matched once (`matching.py`), and each execution chooses by
  cost (`choice.py`).
- A job folds the deltas into the state and deletes them, in one transaction (`maintenance.py`).

These are ordinary tables, so transactions, replication, distribution and backups need nothing new for them. Their names
are digests of all that they depend on (`storage.py`), so views with equal cores share them. After DDL or resharding the
names that are due do not exist, and readers run the view's query until the job has built them. Nothing has to be
invalidated, and nothing in them is irreplaceable: the aggregates of expired rows are in a user table (`rollups.py`).

Start with `definition.py`.
It may import `row_security` and the layers below.
"""
