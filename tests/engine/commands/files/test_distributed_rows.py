"""A database with distributed tables can be exported and copied."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import duckdb
import pytest

from duckraft.engine.commands.files import distributed_rows
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.connections.snapshots import SessionSnapshots
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess

pytestmark = pytest.mark.slow

Over = Callable[..., Session]
SUMS = "SELECT (SELECT sum(v) FROM a), (SELECT sum(v) FROM b), (SELECT sum(v) FROM here)"


@pytest.fixture
def with_groups() -> Iterator[Over]:
    """Provide a function that opens a session on a new database with groups of the given names."""
    with ExitStack() as opened:

        def session_over(*names: str) -> Session:
            groups = {name: opened.enter_context(Database.open(None, shards=1)) for name in names}
            home = opened.enter_context(Database.open(None, shards=1))
            home.gateway.groups = InProcess(groups) if names else None
            return home.session()

        yield session_over


@pytest.fixture
def source(with_groups: Over) -> Session:
    session = with_groups("east", "west")
    for table, clause in (
        ("a", "SHARD BY HASH (id) ON GROUPS (east, west)"),
        ("b", "SHARD BY RANGE (id) ((5), MAXVALUE) ON GROUPS (east, west)"),
        ("here", ""),
    ):
        session.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, v INTEGER, s VARCHAR) {clause}")
        session.execute(f"INSERT INTO {table} SELECT i, 10, 'x' FROM range(10) r(i)")
    return session


def after_each_table(monkeypatch: pytest.MonkeyPatch, do: Callable[[], None]) -> None:
    """Run an action after each request for the rows of a distributed table."""
    arrived = distributed_rows.decoding_list

    def doing(*arguments: Any) -> str:
        do()
        return arrived(*arguments)

    monkeypatch.setattr(distributed_rows, "decoding_list", doing)


@pytest.mark.parametrize("way", ["export", "copy"])
def test_all_tables_come_from_one_snapshot(
    source: Session, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    other = source.database.session()

    def transfer() -> None:
        for sql in ("BEGIN", "UPDATE a SET v = v - 1", "UPDATE b SET v = v + 1", "COMMIT"):
            other.execute(sql)

    def late(snapshots: SessionSnapshots, connection: duckdb.DuckDBPyConnection) -> None:
        begin_snapshot(snapshots, connection)
        for sql in ("BEGIN", "UPDATE a SET v = v + 1", "UPDATE here SET v = v - 1", "COMMIT"):
            other.execute(sql)

    begin_snapshot = SessionSnapshots.begin_snapshot
    source.execute("UPDATE a SET v = 9")
    source.execute("UPDATE here SET v = 11")
    other.execute(
        "BEGIN"
    )  # The first to be prepared here changes the catalog, which the export keeps as it is.
    other.execute("PREPARE TRANSACTION 'first'")
    other.execute("ROLLBACK PREPARED 'first'")
    monkeypatch.setattr(SessionSnapshots, "begin_snapshot", late)
    after_each_table(monkeypatch, transfer)
    file = tmp_path / "copy.duckdb"
    if way == "copy":
        source.execute(f"ATTACH '{file}' AS copy")
        source.execute("COPY FROM DATABASE memory TO copy")
        source.execute("DETACH copy")
    else:
        source.execute(f"EXPORT DATABASE '{tmp_path}/out'")
    with duckdb.connect(file) as plain:
        if way == "export":
            plain.execute(f"IMPORT DATABASE '{tmp_path}/out'")
        assert plain.execute(SUMS).fetchall() == [(100, 100, 100)]
    assert source.execute("SELECT sum(v) > 100 FROM b").fetchall() == [(True,)]


def test_an_export_that_fails_leaves_no_files_and_no_transaction(
    source: Session, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail() -> None:
        raise OperationalError("a group is lost", sqlstate="57P03")

    after_each_table(monkeypatch, fail)
    with pytest.raises(Error, match="a group is lost"):
        source.execute(f"EXPORT DATABASE '{tmp_path}/out'")
    assert (list(tmp_path.iterdir()), source.in_transaction) == ([], False)
    assert source.execute(SUMS).fetchall() == [(100, 100, 100)]


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        (("g1", "g2", "g3"), {"a": {"g1", "g2", "g3"}, "b": {"g1", "g2"}}),
        (("west",), {"a": {"west"}, "b": {"west"}}),
        ((), {}),
    ],
)
def test_tables_are_imported_onto_the_available_groups(
    source: Session, with_groups: Over, tmp_path: Path, names: tuple[str, ...], expected: dict[str, set[str]]
) -> None:
    source.execute(f"EXPORT DATABASE '{tmp_path}/out' (FORMAT parquet)")
    target = with_groups(*names)
    target.execute(f"IMPORT DATABASE '{tmp_path}/out'")
    grouped = target.database.gateway.catalog.grouped
    assert {name: set(one.groups) for (_, name), one in grouped.items()} == expected
    assert target.execute(SUMS).fetchall() == [(100, 100, 100)]


def test_values_that_the_format_would_alter_round_trip(with_groups: Over, tmp_path: Path) -> None:
    source, target = with_groups("east", "west"), with_groups("east")
    source.execute(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, u UNION(n INTEGER, s VARCHAR), e ENUM('x', 'y'), h HUGEINT,"
        " twice INTEGER AS (2 * id)) ON GROUPS (east, west)"
    )
    source.execute(
        "INSERT INTO t VALUES (1, 7, 'x', 170141183460469231731687303715884105727), (2, '7', 'y', 0)"
    )
    source.execute(f"EXPORT DATABASE '{tmp_path}/out'")
    target.execute(f"IMPORT DATABASE '{tmp_path}/out'")
    query = "SELECT *, union_tag(u) FROM t ORDER BY id"
    assert target.execute(query).fetchall() == source.execute(query).fetchall()
