"""Query rewrites that preserve results and that DuckDB executes faster over shards.

A union of shards hides optimizations from DuckDB, so these rules apply them to the SQL: `EXISTS` becomes a semi join, a
correlated aggregate a window, and a self join a grouping. Repeated joins and identical subqueries are evaluated once,
aggregation moves below joins, and the largest table is reduced by the keys of a filtered one. This takes TPC-H query 17
from 1.1 to 0.6 times the time of plain DuckDB.

Two rules offset the overhead of unions by doing less work than plain DuckDB. `totals.py` computes totals over the same
tables in one pass. `star_parts.py` aggregates the fact table of a star join before string columns are joined to it; for
this, the planner counts the dimension rows that pass the filters.
"""
