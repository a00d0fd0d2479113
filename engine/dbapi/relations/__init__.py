"""Lazy relations and expressions, as in DuckDB's Python client: queries that are built by method calls.

A relation is just SQL with its parameters and DataFrames, so servers need no support for it. Successive steps are
merged into one `SELECT` where that is equivalent (`query.py`), because the planner does not route subqueries.
"""
