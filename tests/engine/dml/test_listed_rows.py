"""Long lists of literals give the same rows as DuckDB's parser, which is asked for everything else."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import suppress

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dispatch import authorization
from duckraft.engine.dml import listed_rows
from duckraft.engine.errors import Error
from duckraft.engine.parser import value_lists
from duckraft.engine.session import Session

pytestmark = pytest.mark.slow


@pytest.fixture
def session() -> Iterator[Session]:
    """Provide a session on an empty database."""
    with Database.open(None) as database, database.session() as session:
        yield session


@pytest.fixture
def read(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Treat every VALUES list as long, and record whether each was read without DuckDB's parser."""
    found: list[bool] = []
    run = listed_rows.run_listed

    def noted(*arguments: object) -> object:
        result = run(*arguments)  # type: ignore[arg-type]
        if "VALUES" in str(arguments[1]):
            found.append(result is not None)
        return result

    for module in (authorization, value_lists):
        monkeypatch.setattr(module, "MIN_LIST_CHARS", 0)
    monkeypatch.setattr(listed_rows, "LONG_INSERT_LENGTH", 0)
    monkeypatch.setattr(listed_rows, "run_listed", noted)
    value_lists._cached_list.cache_clear()
    return found


_LITERALS = {
    "TINYINT": ["0", "-0", "119", "-99", "07", "null"],
    "SMALLINT": ["29999", "-29999", "1", "NULL"],
    "INTEGER": ["2099999999", "-1999999999", "0", "Null"],
    "BIGINT": ["999999999999999999", "-999999999999999999", "00", "NULL"],
    "DECIMAL(5,2)": ["999.99", "-0.5", "0", "-0.00", "001.10", "NULL"],
    "DECIMAL(38,10)": ["123456789012345678.0123456789", "-1", "NULL"],
    "DECIMAL(18,0)": ["999999999999999999", "-5", "NULL"],
    "DOUBLE": ["0.1", "-0.3", "123456.789012345", "0.00000000000001", "9999999999999999", "0.0", "NULL"],
    "BOOLEAN": ["true", "FALSE", "NULL"],
    "VARCHAR": ["''", "'a''b'", "''''", "'), ('", "'ü\n\\n;--'", "'NULL'", "NULL"],
    "DATE": ["'2024-02-29'", "'0001-01-01'", "'infinity'", "NULL"],
    "TIME": ["'23:59:59.999999'", "NULL"],
    "TIMESTAMP": ["'2024-02-29 12:00:00.5'", "'2024-02-29T01:02:03'", "NULL"],
    "TIMESTAMP WITH TIME ZONE": ["'2024-02-29 12:00:00+02'", "'2024-07-01 12:00'", "NULL"],
    "UUID": ["'00000000-0000-0000-0000-00000000000a'", "NULL"],
}


@pytest.mark.parametrize("type_", _LITERALS)
def test_literals_match_duckdbs_parser(session: Session, read: list[bool], type_: str) -> None:
    literals = _LITERALS[type_]
    session.execute("SET TimeZone = 'Europe/Berlin'")
    session.execute(f"CREATE TABLE t (id BIGINT, v {type_}) SHARD BY HASH (id) SHARDS 2")
    rows = ",\n ".join(f"({number}, {literal})" for number, literal in enumerate(literals))
    assert session.execute(f"INSERT INTO t VALUES {rows} ;").rowcount == len(literals)
    assert read == [True]
    plain = ", ".join(f"({number}, CAST({literal} AS {type_}))" for number, literal in enumerate(literals))
    texts = "SELECT id, v::VARCHAR, hash(v) FROM {} ORDER BY id"
    assert (
        session.execute(texts.format("t")).fetchall()
        == session.execute(texts.format(f"(VALUES {plain}) AS t(id, v)")).fetchall()
    )


def test_doubles_are_rounded_as_numbers_are(session: Session, read: list[bool]) -> None:
    dice = random.Random(7)
    literals = [
        f"{dice.choice(['', '-'])}{dice.randrange(1, 10**whole)}.{dice.randrange(10**scale):0{scale}}"
        for whole, scale in ((dice.randrange(1, 10), dice.randrange(1, 15)) for _ in range(5_000))
    ]
    session.execute("CREATE TABLE t (id BIGINT, v DOUBLE) SHARD BY HASH (id) SHARDS 2")
    session.execute(f"INSERT INTO t VALUES {', '.join(f'({at}, {one})' for at, one in enumerate(literals))}")
    assert read == [True]
    assert session.execute("SELECT v FROM t ORDER BY id").fetchall() == [(float(one),) for one in literals]
    session.execute("CREATE TEMP TABLE u (id BIGINT, v DOUBLE)")
    session.execute(f"INSERT INTO u VALUES {', '.join(f'({at}, {one})' for at, one in enumerate(literals))}")
    assert session.execute("SELECT count(*) FROM t JOIN u USING (id, v)").fetchall() == [(5_000,)]


@pytest.mark.parametrize(
    "rows",
    [
        "(1, 'a', 1 + 1)",
        "(1, 'a', 3000000000)",
        "(1, 'a', 1.5)",
        "(1, 5, 5)",
        "(1, 'a' 'b', 5)",
        "(1, E'a\\n', 5)",
        "(1, 007, 5)",
        "(1, 'a', 2.5e0)",
        "(1, 'a', 5::TINYINT)",
        "(1, 'a', 5::BIGINT)",
        "(1, 'a', DEFAULT)",
        "(1, 'a')",
        "(1, 'a', 5), ",
        "(1, 'a', 5) (2, 'b', 6)",
        "(1, 'a, 5)",
    ],
)
def test_other_rows_are_left_to_duckdb(session: Session, read: list[bool], rows: str) -> None:
    session.execute("CREATE TABLE t (id BIGINT, v VARCHAR, n INTEGER DEFAULT 5)")
    with suppress(Error):
        session.execute(f"INSERT INTO t VALUES (0, '', 0), (0, '', 0), {rows}").fetchall()
    assert read == [False]


def test_column_lists_defaults_and_constraints_still_apply(session: Session, read: list[bool]) -> None:
    session.execute(
        'CREATE TABLE t (id BIGINT PRIMARY KEY, "V w" VARCHAR, n INTEGER DEFAULT 7, twice BIGINT AS (id * 2))'
    )
    session.execute("""INSERT INTO main.t ("v W", ID) VALUES ('a', 1), (NULL, 2)""")
    session.execute("INSERT INTO t VALUES (3, 'c', 8)")
    expected = [(1, "a", 7, 2), (2, None, 7, 4), (3, "c", 8, 6)]
    assert session.execute("FROM t ORDER BY id").fetchall() == expected
    with pytest.raises(Error) as caught:
        session.execute("INSERT INTO t VALUES (4, 'd', 1), (3, 'c', 8)")
    assert caught.value.sqlstate == "23505"
    session.execute("BEGIN")
    session.execute("INSERT INTO t VALUES (5, 'e', 1)")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(4,)]
    session.execute("ROLLBACK")
    assert session.execute("FROM t ORDER BY id").fetchall() == expected
    assert read == [True, False, False]  # A single row is no list.


@pytest.mark.not_slow
def test_a_temporary_table_shadows_the_target(session: Session, read: list[bool]) -> None:
    session.execute("CREATE TABLE t (id BIGINT)")
    session.execute("CREATE TEMP TABLE t (id BIGINT)")
    session.execute("INSERT INTO t VALUES (1), (2)")
    session.execute("DROP TABLE temp.t")
    assert session.execute("FROM t").fetchall() == []
    assert read == [False]
