"""The command layer runs all statements except queries and DML: DDL, transaction control, SET, EXPLAIN and so on.

Each kind of statement has a module or a subpackage, and `dispatch/handlers.py` lists their entry points.
Background jobs and incremental views, which run such statements, are here too, and so is what wraps a whole query:

- `row_security/` rewrites a statement for the policies of its role.
- `result_cache.py` serves the result cache. An entry records the versions that its shards had before the query began,
  so writers need not invalidate it. `cacheable.py` admits only an allowlist of query constructs. Rows are copied as
  they pass to the reader (`gateway/results/cached_result.py`), so large results still stream.

Start with `ddl/definitions.py` or `transactions.py`.
It may import `executor` and the layers below.
"""
