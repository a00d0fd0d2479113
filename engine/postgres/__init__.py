"""PostgreSQL emulation covers its SQL (`dialect/`), DDL (`ddl/`), settings and catalog (`pg_catalog/`).

The wire protocol is in `proxy/postgres/`. Start with `preparation.py`, or with `dialect/translator.py` for clients of
other protocols.
It may import `commands` and the layers below.
"""
