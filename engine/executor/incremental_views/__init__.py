"""Incremental materialized views.

Such a view is an ordinary view, so it always means its query. Stored rows only make reading it faster:

- Writers append the old and new rows of each of its tables to a *delta table* (`catalog/capture.py`). They evaluate
  nothing of the view and take no lock for it.
- A *state table* has the view's partial aggregates as they were before those deltas.
- A query that names the view gets a CTE in its place, which merges both in one snapshot (`query_rewrite.py`,
  `delta_merge.py`).
- A job folds the deltas into the state and deletes them, in one transaction (`maintenance.py`).

These are ordinary tables, so transactions, replication, distribution and backups need nothing new for them. Their names
are digests of all that they depend on (`storage.py`). After DDL or resharding the names that are due do not exist, so
readers run the view's query until the job has built them. Nothing has to be invalidated.
"""
