"""Text is read as a value of a type, by the rules of PostgreSQL's input functions.

DuckDB's casts read some text differently, and in silence: they ignore `PM`, take `BST` for Bangladesh and `12/11/25`
for the year 12, and round `1.5` to an integer. So every literal, parameter and COPY field is first *normalized*, which
gives text that DuckDB casts to PostgreSQL's value, or an error. The WAL and other nodes see only that text, which
depends on no setting but the time zone. *Plain* text, such as ISO 8601, is recognized by a pattern and left as it is.

`inputs.py` normalizes one value, and `columns.py` an Arrow column. `casts.py` writes SQL for text that is known only
when a statement runs. `python -m tests.comparisons.values` compares all of them with PostgreSQL.
"""
