"""An admin command returns the same result for every client and result format."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, ProgrammingError
from duckraft.engine.gateway.results.query_start import always
from duckraft.engine.gateway.services.sessions import Client


@pytest.mark.slow
@pytest.mark.parametrize("sql", ["SHOW SHARD OF t FOR VALUES (1)", "HELP KILL", "SHOW TABLES"])
def test_a_client_that_prefers_arrow_gets_the_rows(database: Database, sql: str) -> None:
    with database.session(Client(protocol="postgres")) as session:
        session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
        expected = session.execute(sql).fetchall()
        result = session.execute(sql, arrow=always)
        rows = result.fetch_arrow_table().num_rows if result.comes_as_arrow else len(result.fetchall())
        assert rows == len(expected) > 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "position"),
    [
        ("SHOW SESSIONS WHERE", 15),
        ("SHOW TABLES LIKE 'x'", 13),
        ("SHOW LOCKS WHERE nosuch", 18),
        ("SHOW SHARD OF t FOR VALUES (nosuch)", None),
        ("KILL SESSION s7", 14),
    ],
)
@pytest.mark.parametrize("protocol", ["embedded", "lines"])
def test_a_syntax_error_has_a_position(
    database: Database, sql: str, position: int | None, protocol: str
) -> None:
    with database.session(Client(protocol=protocol)) as session:
        session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
        with pytest.raises(Error) as caught:
            session.execute(sql)
        assert caught.value.position == position


def test_suggestions_ignore_the_shared_show_keyword(database: Database) -> None:
    with database.session() as session:
        for sql, hint in (
            ("SHOW SESIONS", "SHOW SESSIONS"),
            ("SHOW SHARD", "SHOW SHARDS"),
            ("RELOD", "RELOAD"),
        ):
            with pytest.raises(ProgrammingError) as caught:
                session.execute(sql)
            assert str(caught.value.hint).startswith(f"Did you mean {hint}?")
        for sql in ("SHOW nope", "SHOW INDEX FROM t"):
            with pytest.raises(ProgrammingError) as caught:
                session.execute(sql)
            assert "NODES" not in str(caught.value.hint)
