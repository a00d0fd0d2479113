"""The executor runs queries (`queries/`) and writes (`dml/`), and checks their privileges (`privileges/`).

A prepared statement is a `Handle`. It runs in a `Context`, which refers to the state of its session, its transaction
and itself, to the settings (`settings/`) and to the sessions on other nodes (`remote/`). The other modules make
statements wait for admission, DDL and resharding.

Start with `context.py`, then `queries/queries.py` or `dml/changes.py`.
It may import `admin` and the layers below.
"""
