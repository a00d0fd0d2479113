"""The command layer runs the statements that are not queries, DML or DDL: transaction control, SET, EXPLAIN and so on.

Each kind of statement has a module or a subpackage, and `dispatch/handlers.py` lists their entry points. The background
jobs that delete expired rows and maintain views (`jobs.py`) are here too, since they run such statements.

Start with `transactions.py`.
It may import `ddl` and the layers below.
"""
