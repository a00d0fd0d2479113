"""The active and the saved catalog stay consistent during DDL, even if a save fails."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.catalog.catalogs import Catalogs
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.store import MemoryCatalogStore
from duckraft.engine.errors import Error, OperationalError

OLD = Catalog("0" * 32, 1, 4)
NEW = replace(OLD, version=2)


class FailingStore(MemoryCatalogStore):
    """This catalog store can be made to fail."""

    fails = False

    def save(self, catalog: Catalog) -> None:
        if self.fails:
            raise OperationalError("disk full")
        super().save(catalog)


@pytest.fixture
def store() -> FailingStore:
    store = FailingStore()
    store.create(OLD)
    return store


@pytest.fixture
def catalogs(store: FailingStore) -> Catalogs:
    return Catalogs(store, OLD)


def with_six_shards(catalog: Catalog) -> Catalog:
    return replace(catalog, default_shards=6)


def test_a_published_catalog_is_saved_and_active(catalogs: Catalogs, store: FailingStore) -> None:
    catalogs.publish(NEW)
    assert (catalogs.current, store.load()) == (NEW, NEW)


def test_a_recorded_change_becomes_active_once_concluded(catalogs: Catalogs, store: FailingStore) -> None:
    catalogs.note(NEW)
    assert (catalogs.current, store.load()) == (OLD, NEW)
    catalogs.conclude(NEW)
    assert (catalogs.current, store.load()) == (NEW, NEW)


def test_an_amendment_survives_either_outcome_of_a_recorded_change(
    catalogs: Catalogs, store: FailingStore
) -> None:
    catalogs.note(NEW)
    catalogs.amend(with_six_shards)
    assert (catalogs.current, store.load()) == (with_six_shards(OLD), with_six_shards(NEW))
    catalogs.publish(catalogs.current)
    catalogs.amend(with_six_shards)
    assert store.load() == with_six_shards(OLD)


def test_a_catalog_that_cannot_be_saved_does_not_become_active(
    catalogs: Catalogs, store: FailingStore
) -> None:
    store.fails = True
    for change in (catalogs.publish, catalogs.note):
        with pytest.raises(Error, match="disk full"):
            change(NEW)
    with pytest.raises(Error, match="disk full"):
        catalogs.amend(with_six_shards)
    assert catalogs.current == OLD
    catalogs.conclude(NEW)
    assert (catalogs.current, store.load()) == (NEW, OLD)
