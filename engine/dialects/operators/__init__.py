"""PostgreSQL's operators, translated by the types of their operands.

`d || x` merges two documents, appends to an array or joins texts, and `level > 'low'` follows an enum's order: the text
alone does not say which. `parser.py` finds the expressions, `operand_types.py` asks DuckDB's binder for the types, and
`rules.py` names the translation.
Promises: the result uses only DuckDB's own functions, so views, the WAL and other nodes need nothing of ours. An
operator gives PostgreSQL's result or an error; `python -m tests.operators` checks that.
"""
