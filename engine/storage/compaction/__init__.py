"""Compaction merges small row groups and frees deleted rows in place of DuckDB's vacuum, and keeps tables sorted.

DuckDB's vacuum renumbers rows during a checkpoint, which would invalidate the key maps. Without it, every checkpoint
ends a row group, and a row group is freed only when all its rows are deleted. Compaction therefore deletes the live
rows of wasteful row groups and appends them again. No query can tell but by rowids and row order, so nothing is logged,
and each replica compacts for itself.

`row_groups.py` measures a table, `policy.py` chooses the rows to move, `steps.py` moves and frees them safely,
`rounds.py` puts these together, and `service.py` has the thread. For sorted tables, `sorted_runs.py` chooses the row
groups to merge, and `merge.py` the rows of each step.
"""
