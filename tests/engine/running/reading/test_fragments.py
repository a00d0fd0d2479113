"""What a group makes of the text of a fragment."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.running.reading.fragments import over_shards


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(None, shards=2) as database:
        session = database.session()
        session.execute('CREATE TABLE "T ""1" (k INTEGER, "a, b" VARCHAR, c DATE) SHARD BY HASH (k)')
        session.execute('INSERT INTO "T ""1" SELECT range, range, NULL FROM range(10)')
        yield database


def test_a_projection_of_a_table_reads_its_shards(database: Database) -> None:
    sql = 'SELECT sum(t.k), max(t."a, b") FROM (SELECT "k", "a, b" FROM "main"."T ""1") AS t'
    text = over_shards(sql, database.gateway.catalog)
    assert text.count('SELECT "k", "a, b" FROM') == 2
    assert database.gateway.instance.cursor().execute(text).fetchall() == [(45, "9")]


@pytest.mark.parametrize(
    "sql",
    [
        """SELECT '(SELECT "k" FROM "main"."T ""1")'""",
        'FROM (SELECT "k" FROM "main"."T ""1" LIMIT 1)',
        'FROM (SELECT DISTINCT "c" FROM "main"."T ""1")',
        'FROM (SELECT max("k") FROM "main"."T ""1")',
        'FROM (SELECT "k" FROM "temp"."T ""1")',
    ],
)
def test_anything_else_stays_as_it_is(database: Database, sql: str) -> None:
    assert over_shards(sql, database.gateway.catalog) == sql
