"""The SQLAlchemy dialect supports DDL with shard clauses, reflection, the ORM and transactions."""

from __future__ import annotations

import datetime
import decimal
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import registry
from sqlalchemy.exc import NoSuchTableError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship

from duckraft.engine.dbapi.sqlalchemy.dialect import DuckraftDialect
from duckraft.engine.errors import OperationalError, ProgrammingError

registry.register("duckraft", DuckraftDialect.__module__, DuckraftDialect.__name__)


class Base(DeclarativeBase):
    """This is the declarative base of the test tables."""


class Customer(Base):
    """A customer has a generated key."""

    __tablename__ = "customers"
    __table_args__ = ({"duckraft_shard_by": "HASH (id)", "duckraft_shards": 3, "comment": "who buys"},)
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(50), comment="in full")
    orders: Mapped[list[Order]] = relationship(back_populates="customer", order_by="Order.number")


class Order(Base):
    """An order is stored on its customer's shard."""

    __tablename__ = "orders"
    __table_args__ = (
        sa.UniqueConstraint("customer_id", "number", name="one_number"),
        {"duckraft_shard_by": "HASH (customer_id)", "duckraft_colocate_with": "customers"},
    )
    customer_id: Mapped[int] = mapped_column(sa.ForeignKey("customers.id"), primary_key=True)
    number: Mapped[int] = mapped_column(primary_key=True, autoincrement=False)
    amount: Mapped[decimal.Decimal] = mapped_column(sa.Numeric(10, 2))
    customer: Mapped[Customer] = relationship(back_populates="orders")


@pytest.fixture
def engine(tmp_path: Path) -> Iterator[sa.Engine]:
    """Provide an engine on a new on-disk database."""
    engine = sa.create_engine(f"duckraft:///{tmp_path / 'db'}?shards=2")
    yield engine
    engine.dispose()


@pytest.mark.slow
def test_orm_objects_round_trip(engine: sa.Engine) -> None:
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        ada = Customer(name="Ada", orders=[Order(number=n, amount=decimal.Decimal(n) / 4) for n in range(3)])
        session.add_all([ada, Customer(name="Grace")])
        session.commit()
        assert ada.id != 0
    with Session(engine) as session:
        found = session.scalars(sa.select(Customer).where(Customer.name == "Ada")).one()
        assert [order.amount for order in found.orders] == [decimal.Decimal(n) / 4 for n in range(3)]
        found.orders[0].amount = decimal.Decimal("9.75")
        session.delete(found.orders[1])
        session.commit()
        total = session.execute(sa.select(sa.func.sum(Order.amount)).join(Customer)).scalar_one()
        assert total == decimal.Decimal("10.25")
        found.name = "Nobody"
        session.flush()
        session.rollback()
        assert found.name == "Ada"
    Base.metadata.drop_all(engine)
    assert sa.inspect(engine).get_table_names() == []
    assert sa.inspect(engine).get_sequence_names() == []


@pytest.mark.slow
def test_tables_are_sharded_as_their_options_say(engine: sa.Engine) -> None:
    Base.metadata.create_all(engine)
    countries = sa.Table(
        "countries", sa.MetaData(), sa.Column("code", sa.String, primary_key=True), duckraft_reference=True
    )
    countries.create(engine)
    with engine.connect() as connection:
        found = connection.exec_driver_sql(
            "SELECT table_name, strategy, shards FROM duckraft.tables ORDER BY ALL"
        ).all()
        assert found == [("countries", "reference", 1), ("customers", "hash", 3), ("orders", "hash", 3)]
    inspector = sa.inspect(engine)
    assert inspector.get_table_options("customers") == {
        "duckraft_shard_by": "HASH (id)",
        "duckraft_shards": 3,
    }
    assert inspector.get_table_options("countries") == {"duckraft_reference": True}


@pytest.mark.slow
def test_reflection_finds_created_objects(engine: sa.Engine) -> None:
    Base.metadata.create_all(engine)
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE VIEW rich AS SELECT * FROM customers")
        connection.exec_driver_sql("CREATE INDEX by_name ON customers (name)")
        connection.exec_driver_sql("CREATE INDEX odd ON orders (amount, concat('\", ', number), number)")
        connection.exec_driver_sql("CREATE SCHEMA other")
        connection.exec_driver_sql("CREATE TABLE other.t (a INTEGER CHECK (a > 0))")
    inspector = sa.inspect(engine)
    assert inspector.get_table_names() == ["customers", "orders"]
    assert inspector.get_view_names() == ["rich"]
    assert "SELECT * FROM customers" in inspector.get_view_definition("rich")
    assert set(inspector.get_schema_names()) >= {"main", "other"}
    assert inspector.get_table_names("other") == ["t"]
    assert inspector.get_table_comment("customers") == {"text": "who buys"}
    assert [
        (one["name"], one["nullable"], one.get("comment")) for one in inspector.get_columns("customers")
    ] == [
        ("id", False, None),
        ("name", False, "in full"),
    ]
    assert inspector.get_pk_constraint("orders")["constrained_columns"] == ["customer_id", "number"]
    [foreign] = inspector.get_foreign_keys("orders")
    assert (foreign["constrained_columns"], foreign["referred_table"], foreign["referred_columns"]) == (
        ["customer_id"],
        "customers",
        ["id"],
    )
    assert [one["column_names"] for one in inspector.get_unique_constraints("orders")] == [
        ["customer_id", "number"]
    ]
    [index] = inspector.get_indexes("customers")
    assert (index["name"], index["column_names"], index["unique"]) == ("by_name", ["name"], False)
    [index] = inspector.get_indexes("orders")
    assert index["column_names"] == ["amount", None, "number"]
    assert index.get("expressions", [])[::2] == ["amount", "number"]
    assert len(inspector.get_check_constraints("t", "other")) == 1
    assert not inspector.has_table("nosuch")
    with pytest.raises(NoSuchTableError):
        inspector.get_columns("nosuch")


@pytest.mark.slow
def test_a_reflected_table_can_be_recreated(engine: sa.Engine) -> None:
    Base.metadata.create_all(engine)
    reflected = sa.MetaData()
    reflected.reflect(engine)
    reflected.drop_all(engine)
    assert sa.inspect(engine).get_table_names() == sa.inspect(engine).get_sequence_names() == []
    reflected.create_all(engine)
    with engine.begin() as connection:
        made = connection.execute(reflected.tables["customers"].insert().values(name="Ada"))
        assert made.inserted_primary_key == (1,)
    assert sa.inspect(engine).get_table_options("customers") == {
        "duckraft_shard_by": "HASH (id)",
        "duckraft_shards": 3,
    }


VALUES: list[tuple[Any, Any]] = [
    (sa.Boolean, True),
    (sa.SmallInteger, 7),
    (sa.BigInteger, 2**60),
    (sa.Float, 1.5),
    (sa.Double, 2.5),
    (sa.Numeric(20, 5), decimal.Decimal("123.45000")),
    (sa.String, "ä'\""),
    (sa.Text, "text"),
    (sa.LargeBinary, b"\x00\xff"),
    (sa.Date, datetime.date(2026, 11, 24)),
    (sa.Time, datetime.time(1, 2, 3, 4)),
    (sa.DateTime, datetime.datetime(2026, 11, 24, 1, 2, 3, 4)),
    (sa.DateTime(timezone=True), datetime.datetime(2026, 11, 24, 1, 2, 3, tzinfo=datetime.UTC)),
    (sa.Interval, datetime.timedelta(days=3, seconds=5)),
    (sa.Uuid, uuid.UUID(int=7)),
    (sa.JSON, {"a": [1, None, "x"]}),
    (sa.ARRAY(sa.Integer), [1, 2]),
    (sa.Enum("red", "green", name="colour"), "green"),
]


@pytest.mark.slow
def test_every_type_round_trips(engine: sa.Engine) -> None:
    columns = [sa.Column(f"c{at}", kind) for at, (kind, _) in enumerate(VALUES)]
    table = sa.Table("t", sa.MetaData(), sa.Column("k", sa.Integer, primary_key=True), *columns)
    table.create(engine)
    with engine.begin() as connection:
        row = {f"c{at}": value for at, (_, value) in enumerate(VALUES)}
        connection.execute(table.insert(), [{"k": 1, **row}])
        assert connection.execute(sa.select(*table.c[1:])).one() == tuple(value for _, value in VALUES)
    reflected = sa.Table("t", sa.MetaData(), autoload_with=engine)
    with engine.connect() as connection:
        assert connection.execute(sa.select(*reflected.c[1:])).one() == tuple(value for _, value in VALUES)


@pytest.mark.slow
def test_statements_that_differ_in_duckdb(engine: sa.Engine) -> None:
    Base.metadata.create_all(engine)
    t = Base.metadata.tables["customers"]
    with engine.begin() as connection:
        connection.execute(t.insert(), [{"id": n, "name": f"n{n}"} for n in range(1, 101)])
        assert connection.execute(sa.select(t.c.id).order_by(t.c.id).offset(98)).scalars().all() == [99, 100]
        assert connection.execute(sa.select(t.c.id).order_by(t.c.id).limit(1).offset(5)).scalar() == 6
        assert connection.execute(sa.select(t.c.id).where(t.c.id.in_([]))).all() == []
        deleted = connection.execute(t.delete().where(t.c.id > 90).returning(t.c.id)).scalars().all()
        assert sorted(deleted) == list(range(91, 101))
        updated = connection.execute(t.update().where(t.c.id <= 2).values(name="x"))
        assert updated.rowcount == 2
        assert connection.execute(sa.select(sa.func.count()).where(t.c.name.ilike("N%"))).scalar() == 88


@pytest.mark.slow
def test_several_rows_in_one_insert(engine: sa.Engine) -> None:
    Base.metadata.create_all(engine)
    with engine.begin() as connection:
        connection.execute(sa.insert(Customer).values([{"name": "a"}, {"name": "b"}]))
        assert connection.execute(sa.select(Customer.name).order_by("name")).scalars().all() == ["a", "b"]


@pytest.mark.slow
def test_elements_of_json_and_lists(engine: sa.Engine) -> None:
    keys = ["a", "a.b", 'q"', "b\\", "*", "", "/", "~1", "$"]
    document = {key: number for number, key in enumerate(keys)} | {"list": [1, {"k": "v"}], "no": None}
    t = sa.Table(
        "t",
        sa.MetaData(),
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("j", sa.JSON),
        sa.Column("l", sa.ARRAY(sa.Integer)),
    )
    with engine.begin() as connection:
        t.create(connection)
        connection.execute(t.insert().values(id=1, j=document, l=[10, 20, 30]))
        for key in keys:
            assert connection.scalar(sa.select(t.c.j[key])) == document[key]
        asked: list[tuple[Any, Any]] = [
            (t.c.j["list"], [1, {"k": "v"}]),
            (t.c.j["list"][0].as_integer(), 1),
            (t.c.j[("list", 1, "k")].as_string(), "v"),
            (t.c.j[("list", -1, "k")].as_string(), "v"),
            (t.c.j[("list", -2)].as_numeric(10, 2), decimal.Decimal(1)),
            (t.c.j["no"].as_string(), None),
            (t.c.j["nosuch"], None),
            (t.c.l[2], 20),
            (t.c.l[2:3], [20, 30]),
        ]
        for asking, expected in asked:
            assert connection.scalar(sa.select(asking)) == expected
        literal = str(sa.select(t.c.j["it's"]).compile(engine, compile_kwargs={"literal_binds": True}))
        assert "'/it''s'" in literal


def test_patterns(engine: sa.Engine) -> None:
    text = sa.literal("Abba", sa.String)
    asked: list[tuple[Any, Any]] = [
        (text.regexp_match("^abb", flags="i"), True),
        (text.regexp_match("^abb"), False),
        (~text.regexp_match("^abb"), True),
        (text.regexp_replace("b", "x"), "Axba"),
        (text.regexp_replace("b", "x", flags="g"), "Axxa"),
    ]
    with engine.connect() as connection:
        for asking, expected in asked:
            assert connection.scalar(sa.select(asking)) == expected


def test_an_invalid_table_name_is_not_found_and_aborts_no_transaction(engine: sa.Engine) -> None:
    with engine.begin() as connection:
        assert not sa.inspect(connection).has_table(sa.text("SELECT 1"))  # type: ignore[arg-type]
        assert connection.scalar(sa.text("SELECT 1")) == 1


def test_transactions_and_isolation(engine: sa.Engine) -> None:
    Base.metadata.create_all(engine)
    t = Base.metadata.tables["customers"]
    with engine.connect() as connection, engine.connect() as other:
        connection.execute(t.insert().values(id=1, name="a"))
        assert other.execute(sa.select(sa.func.count()).select_from(t)).scalar() == 0
        connection.rollback()
        connection.execute(t.insert().values(id=2, name="b"))
        connection.commit()
        other.rollback()
        assert other.execute(sa.select(t.c.id)).scalars().all() == [2]
    with engine.connect().execution_options(isolation_level="SERIALIZABLE") as connection:
        assert connection.get_isolation_level() == "SERIALIZABLE"
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        connection.execute(t.insert().values(id=3, name="c"))
    with engine.connect() as connection:
        assert connection.get_isolation_level() == "READ COMMITTED"
        assert connection.execute(sa.select(sa.func.count()).select_from(t)).scalar() == 2


@pytest.mark.slow
def test_connections_in_memory_share_a_database() -> None:
    engine = sa.create_engine("duckraft://")
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE t AS SELECT 1 AS a")
    with engine.connect() as one, engine.connect() as two:
        assert one.exec_driver_sql("FROM t").all() == two.exec_driver_sql("FROM t").all() == [(1,)]
    engine.dispose()


@pytest.mark.slow
def test_the_directory_is_free_when_the_engine_is_disposed_of(engine: sa.Engine) -> None:
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE t AS SELECT 1 AS a")
    engine.dispose()
    second = sa.create_engine(engine.url)
    with second.connect() as connection:
        assert connection.exec_driver_sql("FROM t").all() == [(1,)]
    second.dispose()


def test_a_url_with_a_host_connects_to_a_server() -> None:
    dialect = DuckraftDialect()
    parse = sa.engine.make_url
    assert dialect.create_connect_args(parse("duckraft://ada:pw@db.example.org:5433")) == (
        ["duckraft://ada:pw@db.example.org:5433"],
        {},
    )
    for url in (
        "duckraft://ada@db.example.org/?sslmode=verify-full&sslrootcert=%2Fca.pem",
        "duckraft://ada@/?socket=%2Frun%2Fduckraft.sock",
    ):
        assert dialect.create_connect_args(parse(url)) == ([url], {})
    assert dialect.create_connect_args(parse("duckraft:////srv/data?shards=4&memory_limit=1GB")) == (
        ["/srv/data"],
        {"shards": 4, "memory_limit": "1GB"},
    )
    assert dialect.create_connect_args(parse("duckraft:///:memory:")) == ([None], {})


@pytest.mark.parametrize("url", ["duckraft:///data?sslmode=require", "duckraft://ada:secret@/data"])
def test_an_embedded_database_rejects_inapplicable_options(url: str) -> None:
    with pytest.raises(ProgrammingError, match="is not supported for an embedded database") as caught:
        sa.create_engine(url)
    assert caught.value.sqlstate == "22023"


@pytest.mark.parametrize(
    ("sqlstate", "is_lost"),
    [("57P01", True), ("57P02", True), ("57P05", True), ("08006", True), ("57014", False), ("57P03", False)],
)
def test_disconnect_detection(sqlstate: str, is_lost: bool) -> None:
    error = OperationalError("it has ended", sqlstate=sqlstate)
    assert DuckraftDialect().is_disconnect(error, None, None) == is_lost
