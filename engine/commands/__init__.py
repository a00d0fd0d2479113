"""This package runs every statement other than queries and DML: DDL, transaction control, SET, EXPLAIN and so on.

Each kind of statement has a module or a subpackage, and `dispatch/handlers.py` lists their entry points.
Background jobs and incremental views, which run such statements, are here too.

Start with `ddl/definitions.py` or `transactions.py`.
It may import `executor` and the layers below.
"""
