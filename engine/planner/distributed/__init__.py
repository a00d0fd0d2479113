"""The exchange stage of the planner applies relational algebra to DuckDB's bound plan.

The input is the output of `EXPLAIN (SQL)` with the optimizer off, so views, macros, stars, parameters and casts are
already resolved. The session's own connection binds the query, since only it knows the session's temporary objects and
settings.

- `reader.py` builds the operators. `pushdown.py`, `decorrelation.py` and `pruning.py` push filters down, decorrelate
  subqueries and drop unused columns.
- `distribution.py` gives each operator a placement (partitioned, replicated or at one location), and adds an exchange
  where its input is elsewhere. `joins.py` chooses the join order and the side that moves. `aggregates.py` and
  `eager_aggregation.py` aggregate before rows move.
- `fragments.py` cuts the plan at its exchanges, and `writer.py` writes each fragment as SQL, which a group runs without
  planning it again.

Statistics are sampled on demand and only choose among equivalent plans; the tests run with arbitrary statistics.
"""
