"""Catalog names are read in the background for the prompt."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.shell.prompt.catalog_reader import CatalogReader


@pytest.fixture
def reader(database: Database) -> Iterator[CatalogReader]:
    reader = CatalogReader(lambda: database)
    yield reader
    reader.close()


def tables(reader: CatalogReader) -> list[str]:
    """Return the user's tables after the thread has refreshed them."""
    reader.refresh()
    assert reader.wait(60)
    return [one.name for one in reader.names.relations if one.kind != "system table"]


def test_tables_and_views_of_other_sessions_appear_and_go(database: Database, reader: CatalogReader) -> None:
    assert tables(reader) == []
    with database.session() as session:
        session.execute("CREATE TABLE ducks (id INTEGER, name VARCHAR)")
        session.execute("CREATE VIEW heavy AS SELECT id AS duck FROM ducks")
        assert tables(reader) == ["ducks", "heavy"]
        assert [column.type for column in reader.names.columns(("main", "Ducks"))] == ["INTEGER", "VARCHAR"]
        assert [column.name for column in reader.names.columns(("heavy",))] == ["duck"]
        session.execute("DROP VIEW heavy")
        assert tables(reader) == ["ducks"]


def test_names_are_read_only_if_the_catalog_has_changed(database: Database, reader: CatalogReader) -> None:
    tables(reader)
    before = reader.names
    tables(reader)
    assert reader.names is before


@pytest.mark.slow
def test_a_database_that_cannot_answer_leaves_the_names_as_they_are(database: Database) -> None:
    answers = [True]

    def open_database() -> Database:
        if answers:
            return database
        raise OperationalError("no")

    reader = CatalogReader(open_database)
    with database.session() as session:
        session.execute("CREATE TABLE ducks (id INTEGER)")
    assert tables(reader) == ["ducks"]
    answers.clear()
    for member in database.gateway.sessions.members():
        member.close()
    assert tables(reader) == ["ducks"]
    reader.close()


def test_another_database_has_other_names(database: Database) -> None:
    with Database.open(shards=1) as other:
        databases = [database]
        reader = CatalogReader(lambda: databases[0])
        with database.session() as session, other.session() as other_session:
            session.execute("CREATE TABLE ducks (id INTEGER)")
            other_session.execute("CREATE TABLE geese (id INTEGER)")
        assert tables(reader) == ["ducks"]
        databases[0] = other
        reader.invalidate()
        assert tables(reader) == ["geese"]
        reader.close()


@pytest.mark.slow
def test_the_reader_ends_with_its_session(database: Database, reader: CatalogReader) -> None:
    tables(reader)
    assert len(database.gateway.sessions.members()) == 1
    reader.close()
    assert database.gateway.sessions.members() == []
