"""Alembic finds the same types, lengths and defaults in the database as in the application's tables."""

from __future__ import annotations

from typing import Any

import pytest

from tests.clients.programs import DATABASE, USER, Server, package

sa = pytest.importorskip("sqlalchemy")
postgresql = pytest.importorskip("sqlalchemy.dialects.postgresql")


def test_alembic_detects_no_schema_changes(server: Server) -> None:
    autogenerate, migration = package("alembic.autogenerate"), package("alembic.migration")
    metadata: Any = sa.MetaData()
    types = {
        "name": sa.String(50),
        "nick": sa.String,
        "notes": sa.Text,
        "country": sa.CHAR(2),
        "rate": sa.Numeric,
        "price": sa.Numeric(10, 2),
        "weight": sa.Float,
        "settings": postgresql.JSONB,
        "codes": postgresql.ARRAY(sa.String(5)),
        "seen": sa.DateTime(timezone=True),
        "token": sa.Uuid,
    }
    columns = [sa.Column(name, kind) for name, kind in types.items()]
    made = sa.Column("made", sa.DateTime, server_default=sa.func.now(), nullable=False)
    table = sa.Table("visitor", metadata, sa.Column("id", sa.Integer, primary_key=True), *columns, made)
    engine = sa.create_engine(f"postgresql+psycopg://{USER}@{server.host}:{server.port}/{DATABASE}")
    metadata.create_all(engine)
    with engine.connect() as connection:
        context = migration.MigrationContext.configure(connection, opts={"compare_type": True})
        assert autogenerate.compare_metadata(context, metadata) == []
        table.c.name.type = sa.String(60)
        [[change]] = autogenerate.compare_metadata(context, metadata)
        assert (change[0], change[3], change[5].length) == ("modify_type", "name", 50)
    metadata.drop_all(engine)
    engine.dispose()
