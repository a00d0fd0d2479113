"""SQLAlchemy's ORM uses relationships, with both ORM and database cascades."""

from __future__ import annotations

from decimal import Decimal
from types import SimpleNamespace
from typing import Any

import pytest

from tests.clients.programs import package

from .place import Place, Steps


def _classes(sa: Any, orm: Any) -> Any:
    base = orm.declarative_base()
    labelled = sa.Table(
        "purchase_label",
        base.metadata,
        sa.Column("purchase_id", sa.ForeignKey("purchase.id", ondelete="CASCADE"), primary_key=True),
        sa.Column("label_id", sa.ForeignKey("label.id", ondelete="CASCADE"), primary_key=True),
    )

    class Customer(base):
        __tablename__ = "customer"
        id = sa.Column(sa.Integer, primary_key=True)
        email = sa.Column(sa.String(80), unique=True, nullable=False)
        sponsor_id = sa.Column(sa.ForeignKey("customer.id", ondelete="SET NULL"))
        sponsor = orm.relationship("Customer", remote_side="Customer.id")
        purchases = orm.relationship("Purchase", cascade="all, delete-orphan", passive_deletes=True)

    class Purchase(base):
        __tablename__ = "purchase"
        id = sa.Column(sa.BigInteger, sa.Identity(always=True), primary_key=True)
        customer_id = sa.Column(sa.ForeignKey("customer.id", ondelete="CASCADE"), nullable=False, index=True)
        state = sa.Column(sa.Enum("new", "paid", name="state"), default="new")
        made = sa.Column(sa.DateTime(timezone=True), server_default=sa.func.now())
        items = orm.relationship("Item", cascade="all, delete-orphan", order_by="Item.price")
        labels = orm.relationship("Label", secondary=labelled)

    class Item(base):
        __tablename__ = "item"
        id = sa.Column(sa.Integer, primary_key=True)
        purchase_id = sa.Column(sa.ForeignKey("purchase.id", ondelete="CASCADE"), nullable=False)
        price = sa.Column(sa.Numeric(10, 2))

    class Label(base):
        __tablename__ = "label"
        id = sa.Column(sa.Integer, primary_key=True)
        name = sa.Column(sa.Text, unique=True)

    return SimpleNamespace(base=base, Customer=Customer, Purchase=Purchase, Item=Item, Label=Label)


def run(place: Place) -> Steps:
    """Exercise the ORM from `create_all()` to `drop_all()`."""
    sa, orm = package("sqlalchemy"), package("sqlalchemy.orm")
    shop = _classes(sa, orm)
    engine = sa.create_engine(place.url)
    try:
        shop.base.metadata.create_all(engine)
        yield "create_all"
        with orm.Session(engine) as session:
            yield from _work(sa, orm, shop, session)
        shop.base.metadata.drop_all(engine)
        assert place.rows("SELECT relname FROM pg_class WHERE relname LIKE 'purchase%'") == []
        yield "drop_all"
    finally:
        engine.dispose()


def _work(sa: Any, orm: Any, shop: Any, session: Any) -> Steps:
    def counts() -> list[int]:
        kinds = (shop.Customer, shop.Purchase, shop.Item, shop.Label)
        return [session.scalar(sa.select(sa.func.count()).select_from(kind)) for kind in kinds]

    def purchase() -> Any:
        return shop.Purchase(items=[shop.Item(price=Decimal(n) / 2) for n in (1, 2, 3)], labels=[gift])

    gift, first = shop.Label(name="gift"), shop.Customer(email="first")
    session.add_all(
        shop.Customer(email=f"c{n}", sponsor=first, purchases=[purchase(), purchase()]) for n in range(50)
    )
    session.commit()
    assert counts() == [51, 100, 300, 1]
    yield "add objects"
    loading = orm.selectinload(shop.Customer.purchases).joinedload(shop.Purchase.items)
    customers = {one.email: one for one in session.scalars(sa.select(shop.Customer).options(loading))}
    assert [item.price for item in customers["c7"].purchases[0].items] == [0.5, 1, 1.5]
    totals = sa.select(shop.Customer, sa.func.sum(shop.Item.price)).join(shop.Customer.purchases)
    totals = totals.join(shop.Purchase.items).group_by(shop.Customer.id).order_by(shop.Customer.email)
    assert session.execute(totals).first() == (customers["c0"], 6)
    waiting = sa.select(shop.Purchase).filter_by(state="new").order_by(shop.Purchase.id).limit(1)
    session.scalar(waiting.with_for_update(skip_locked=True)).state = "paid"
    session.commit()
    yield "query"
    with pytest.raises(sa.exc.IntegrityError), session.begin_nested():
        session.add(shop.Customer(email="c1"))
    with pytest.raises(sa.exc.IntegrityError), session.begin_nested():
        session.add(shop.Purchase(customer_id=-1))
    first.email = "renamed"
    del customers["c1"].purchases[0]
    session.delete(customers["c2"])
    session.execute(sa.delete(shop.Customer).where(shop.Customer.email.in_(["c3", "renamed"])))
    session.commit()
    assert counts() == [48, 95, 285, 1]
    assert customers["c4"].sponsor is None
    session.commit()
    yield "cascade"
