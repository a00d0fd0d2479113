"""This package emulates PostgreSQL: its SQL (`dialect/`), its DDL (`ddl/`) and its catalog (`pg_catalog/`).

The wire protocol is in `proxy/postgres/`. Start with `dialect/translator.py`.
It may import `commands` and the layers below.
"""
