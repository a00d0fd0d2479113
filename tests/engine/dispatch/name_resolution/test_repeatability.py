"""A query is repeatable if a second run would read the same data."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dispatch.name_resolution.repeatability import is_repeatable, version_stamp
from duckraft.engine.session import Session


@pytest.fixture(scope="module")
def session() -> Iterator[Session]:
    with Database.open(shards=2) as database, database.session() as session:
        for sql in (
            "CREATE TABLE t (a INTEGER) SHARD BY HASH (a)",
            "CREATE TABLE csv (a INTEGER) SHARD BY HASH (a)",
            "CREATE VIEW of_t AS FROM t",
            "CREATE VIEW of_chance AS SELECT random() FROM of_t",
            "CREATE VIEW of_files AS FROM glob('*.csv')",
            "CREATE MACRO all_of_t() AS TABLE FROM t",
            "CREATE MACRO chance() AS (FROM of_chance LIMIT 1)",
            "CREATE TEMP TABLE own AS SELECT 1",
        ):
            session.execute(sql)
        yield session


@pytest.mark.parametrize(
    "sql", ["FROM t", "FROM main.of_t", "FROM all_of_t()", "WITH w AS (FROM t) FROM w, own"]
)
def test_a_table_query_is_repeatable_until_a_write(session: Session, sql: str) -> None:
    context = session.context
    since = version_stamp(context.gateway)
    assert is_repeatable(context, sql, since)
    with context.gateway.versions.changing([1]):
        assert not is_repeatable(context, sql, since)
    assert not is_repeatable(context, sql, since)
    assert is_repeatable(context, "FROM range(3)", since)


@pytest.mark.parametrize(
    "sql",
    [
        *("FROM 'a.csv'", "FROM a.csv", "FROM t, read_csv('a.csv')", "FROM of_files", "FROM query('FROM t')"),
        *("SELECT current_date", "FROM of_chance", "SELECT chance()", "FROM duckraft.shards"),
    ],
)
def test_a_query_with_external_or_volatile_inputs_is_not_repeatable(session: Session, sql: str) -> None:
    assert not is_repeatable(session.context, sql, version_stamp(session.context.gateway))


def test_a_temporary_view_may_read_anything(session: Session) -> None:
    with session.database.session() as other:
        other.execute("CREATE TEMP VIEW t AS SELECT random()")
        assert not is_repeatable(other.context, "FROM t", version_stamp(other.context.gateway))
