"""The adapter to DuckDB's Python client. No other package imports `duckdb`.

- `duck.py` opens instances, runs statements and translates exceptions (`duck_errors.py`). It loads only the client's
  compiled core until relations or Arrow are needed.
- `composed_sql.py` runs SQL that mixes the user's text with generated text, and keeps the positions of errors.
- `settings.py` pins the settings that affect a statement's meaning, and `memory_budget.py` manages `memory_limit`.
- Several modules work around DuckDB: `join_barriers.py` keeps its optimizer from miscounting the rows of outer joins,
  `hidden_databases.py` hides scratch databases from catalog scans, and `long_intervals.py` and `arrow_views.py` detect
  values that its Arrow export would corrupt.

Start with `duck.py`.
It may import only `parser`.
"""
