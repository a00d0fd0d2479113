"""What is in force and what is saved while definitions change, also if saving fails."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.catalog.catalogs import Catalogs
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.store import MemoryCatalogStore
from duckraft.engine.errors import Error, OperationalError

OLD = Catalog("0" * 32, 1, 4)
NEW = replace(OLD, version=2)


class Store(MemoryCatalogStore):
    """One that can fail."""

    fails = False

    def save(self, catalog: Catalog) -> None:
        if self.fails:
            raise OperationalError("disk full")
        super().save(catalog)


@pytest.fixture
def store() -> Store:
    store = Store()
    store.create(OLD)
    return store


@pytest.fixture
def catalogs(store: Store) -> Catalogs:
    return Catalogs(store, OLD)


def with_six_shards(catalog: Catalog) -> Catalog:
    return replace(catalog, default_shards=6)


def test_what_is_published_is_saved_and_in_force(catalogs: Catalogs, store: Store) -> None:
    catalogs.publish(NEW)
    assert (catalogs.active_rules, store.load()) == (NEW, NEW)


def test_what_is_recorded_is_in_force_once_it_is_concluded(catalogs: Catalogs, store: Store) -> None:
    catalogs.note(NEW)
    assert (catalogs.active_rules, store.load()) == (OLD, NEW)
    catalogs.conclude(NEW)
    assert (catalogs.active_rules, store.load()) == (NEW, NEW)


def test_an_amendment_lasts_whatever_becomes_of_what_is_recorded(catalogs: Catalogs, store: Store) -> None:
    catalogs.note(NEW)
    catalogs.amend(with_six_shards)
    assert (catalogs.active_rules, store.load()) == (with_six_shards(OLD), with_six_shards(NEW))
    catalogs.publish(catalogs.active_rules)
    catalogs.amend(with_six_shards)
    assert store.load() == with_six_shards(OLD)


def test_what_cannot_be_saved_does_not_come_into_force(catalogs: Catalogs, store: Store) -> None:
    store.fails = True
    for change in (catalogs.publish, catalogs.note):
        with pytest.raises(Error, match="disk full"):
            change(NEW)
    with pytest.raises(Error, match="disk full"):
        catalogs.amend(with_six_shards)
    assert catalogs.active_rules == OLD
    catalogs.conclude(NEW)
    assert (catalogs.active_rules, store.load()) == (NEW, OLD)
