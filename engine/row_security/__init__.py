"""Row-level security is enforced by rewriting statements before they are planned or routed.

The design rests on two rules:

- No expression of the user is evaluated for a hidden row, unless it can neither fail nor have an effect
  (`leakproof.py`).
- The rewrite works on lexemes, and DuckDB's own parser must confirm that it has missed nothing. Otherwise the statement
  is refused with 0A000 (`rewriter.py`).

Writes whose new rows have to be checked also get a `RowGuard`, which the DML executor applies to their staged rows.

Start with `enforcement.py`.
It may import `dml` and the layers below.
"""
