"""SQLAlchemy 2's reflection and ORM work with its PostgreSQL dialect over psycopg."""

from __future__ import annotations

import decimal
from typing import Any

import pytest

from tests.clients.programs import DATABASE, USER, Server, package

sa = pytest.importorskip("sqlalchemy")
orm = pytest.importorskip("sqlalchemy.orm")


def test_reflection_and_objects(server: Server) -> None:
    package("psycopg")
    engine = sa.create_engine(f"postgresql+psycopg://{USER}@{server.host}:{server.port}/{DATABASE}")
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        for sql in (
            "DROP TABLE IF EXISTS purchase",
            "DROP TABLE IF EXISTS buyer",
            "CREATE TABLE buyer (id INTEGER PRIMARY KEY, name VARCHAR NOT NULL)",
            "CREATE TABLE purchase (buyer_id INTEGER REFERENCES buyer (id), number INTEGER, amount NUMERIC(10, 2),"
            f" PRIMARY KEY (buyer_id, number)) {server.beside('buyer_id', 'buyer')}",
            "CREATE INDEX by_amount ON purchase (amount)",
            "COMMENT ON TABLE buyer IS 'who buys'",
        ):
            connection.exec_driver_sql(sql)
    inspector = sa.inspect(engine)
    assert {"buyer", "purchase"} <= set(inspector.get_table_names())
    assert [column["name"] for column in inspector.get_columns("buyer")] == ["id", "name"]
    assert [column["nullable"] for column in inspector.get_columns("buyer")] == [False, False]
    assert inspector.get_pk_constraint("purchase")["constrained_columns"] == ["buyer_id", "number"]
    [foreign] = inspector.get_foreign_keys("purchase")
    assert (foreign["constrained_columns"], foreign["referred_table"]) == (["buyer_id"], "buyer")
    assert [index["name"] for index in inspector.get_indexes("purchase")] == ["by_amount"]
    assert inspector.get_table_comment("buyer") == {"text": "who buys"}

    metadata = sa.MetaData()
    metadata.reflect(engine, only=["buyer", "purchase"])
    base = orm.declarative_base(metadata=metadata)
    buyer_class: Any = type("Buyer", (base,), {"__table__": metadata.tables["buyer"]})
    purchase_class: Any = type("Purchase", (base,), {"__table__": metadata.tables["purchase"]})
    with orm.Session(engine) as session:
        session.add(buyer_class(id=1, name="Ada"))
        session.flush()
        session.add_all(
            [purchase_class(buyer_id=1, number=n, amount=decimal.Decimal("1.25")) for n in range(4)]
        )
        session.commit()
    with orm.Session(engine) as session:
        total = session.scalar(sa.select(sa.func.sum(purchase_class.amount)))
        assert total == decimal.Decimal("5.00")
        one = session.get(purchase_class, (1, 2))
        one.amount = decimal.Decimal("9.00")
        session.delete(session.get(purchase_class, (1, 3)))
        session.rollback()
        assert session.scalar(sa.select(sa.func.count()).select_from(purchase_class)) == 4
    engine.dispose()
