"""This package executes queries (`queries/`) and writes (`dml/`), and checks their privileges (`privileges/`).

The statements of a session share its `Context`, which also holds its settings (`settings/`), its prepared statements
and its sessions on other nodes (`remote/`). The other modules make statements wait for admission, DDL and resharding.

Start with `context.py`, then `queries/queries.py` or `dml/changes.py`.
It may import `admin` and the layers below.
"""
