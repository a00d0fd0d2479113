"""Name resolution: rewrites a statement so that it no longer depends on the session's search path and settings.

Plans and shapes are cached by SQL across sessions, and the user's SQL runs on shards and is written to the WAL. Names
are therefore schema-qualified on entry (`resolver.py`), and lower layers and other nodes know nothing of search paths.
`parser/references.py` finds the names from tokens, because DuckDB's parser exposes trees only for queries.
"""
