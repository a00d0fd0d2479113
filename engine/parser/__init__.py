"""SQL text: tokens, statement splitting, duckraft's own clauses, and statement classification.

There is only a lexer (`lexer.py`), not a grammar. `split.py` splits scripts, and `classify.py` determines a statement's
kind. `clauses.py` removes duckraft's clauses from a `CREATE TABLE` and preserves all other bytes, because DuckDB's
error messages and positions are correct only for the user's own SQL.

`insert.py` and `dml.py` parse DML, `alter.py` and `configuration.py` ALTER and SET, and `fingerprint.py` computes a
statement's shape. `nesting_limits.py` rejects SQL on which DuckDB would spend minutes without honoring an interrupt.
`brackets.py` navigates nested lexemes, and `edits.py` replaces parts of a text. `text_cache.py` caches whatever depends
on the SQL alone.

Start with `statement.py`.
It may import no other package.
"""
