"""PostgreSQL's operators are translated according to their operand types.

`d || x` merges two documents, appends to an array or concatenates strings, and `level > 'low'` follows an enum's order;
the SQL alone does not say which. `parser.py` finds the expressions, `operand_types.py` gets their types from DuckDB's
binder, and `rules.py` selects the translation.

Using the binder avoids reimplementing scopes, views and subqueries: an operator is replaced by a call that fails with
an error naming its argument types. This costs one bind per distinct operand, once per statement shape. Typed macros
would need no probing, but views, the WAL and exports would depend on them, and the planner would not see the
comparisons.

The result uses only DuckDB's own functions. An operator gives either PostgreSQL's result or an error, which `python -m
tests.comparisons.enumeration` checks.
"""
