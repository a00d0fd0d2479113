"""PostgreSQL's functions are translated by tables of signatures and SQL templates, one for each family of types.

A function has a row only if DuckDB lacks it or gives another answer. `table.py` fills in a row's template, and
`operators/rules.py` joins the tables. The templates use only DuckDB's own functions, so views and WAL records that
store them mean the same everywhere. `python -m tests.comparisons.enumeration` compares the results with PostgreSQL's.
"""
