"""Translation of other SQL dialects into DuckDB's, as selected by a session's `dialect` setting.

A statement is translated once, before anything else sees it (`translator.py`). Plans, views, defaults, prepared
statements, the WAL and other nodes therefore deal with one dialect, and mean the same in every session. `differences/`
covers syntax that both systems accept with different meanings, `additions/` what DuckDB lacks, `operators/` what
depends on operand types, and `functions/` has the tables of functions.
"""
