"""A program that was written against a release finds all its public names, and can call them as it did."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.sessions import Client

from .public_names import find, parameters

LISTS = sorted(Path(__file__).parent.glob("names-*.txt"))


def accepts_calls(now: list[str], released: list[str]) -> bool:
    """Return whether every call that the released signature allows is still valid."""
    by_position = [one for one in released if not one.startswith(("*", "keyword "))]
    old, new = ({one.removeprefix("keyword ") for one in some} for some in (released, now))
    takes_any_keyword = any(one.startswith("**") for one in now)
    return (
        [one.rstrip("=") for one in now[: len(by_position)]] == [one.rstrip("=") for one in by_position]
        and all(
            one in new or f"{one}=" in new or (takes_any_keyword and one not in by_position) for one in old
        )
        and all(one.endswith("=") or one.startswith("*") for one in new - old)
    )


def problem_of(line: str) -> str | None:
    path, has_parameters, listed = line.partition("(")
    try:
        now = parameters(find(path))
    except ImportError, AttributeError:
        return f"{path} is gone"
    released = [one for one in listed.removesuffix(")").split(", ") if one]
    if has_parameters and (now is None or not accepts_calls(now, released)):
        return f"{line} now takes {now}"
    return None


@pytest.mark.parametrize("names", LISTS, ids=lambda path: path.stem)
def test_released_public_names_still_exist(names: Path) -> None:
    assert [problem for line in names.read_text().splitlines() if (problem := problem_of(line))] == []


@pytest.mark.parametrize(
    "line",
    ["Session.gone", "Session.plan(text, parameters=)", "Session.plan(sql=, parameters=)", "Session.plan()"],
)
def test_a_breaking_change_is_detected(line: str) -> None:
    assert problem_of(f"duckraft.engine.session:{line}") is not None


def test_a_session_is_opened_for_a_client_of_the_released_path() -> None:
    with Database.open() as database, database.session(Client(application="report")) as session:
        assert session.execute("SELECT application FROM duckraft.sessions").fetchall() == [("report",)]


@pytest.mark.filterwarnings("ignore:Session.lookup")
def test_the_deprecated_lookups_work() -> None:
    sql = "SELECT v FROM t WHERE id = $1"
    with Database.open() as database, database.session() as session:
        session.execute("CREATE TABLE t (v VARCHAR, id INTEGER PRIMARY KEY)")
        with pytest.deprecated_call():
            assert session.lookup("SELECT v FROM t WHERE id > $1") is None
        for rest in ("1 LIMIT $1", "$1 OFFSET $1", "1 LIMIT 1 OFFSET $1", "$1 LIMIT 0"):
            assert session.lookup(f"SELECT v FROM t WHERE id = {rest}") is None
        assert session.lookup(f"{sql} LIMIT 1") is not None
        lookup = session.lookup(sql)
        assert (lookup.key.name, [column.name for column in lookup.columns]) == ("id", ["v"])
        assert (lookup.shard(7), lookup.shard("7")) == (session.plan(sql, [7]).shard, None)
        assert session.begin_lookup(lookup, sql)
        session.end_lookup(1, 7)
        session.execute("ALTER TABLE t ADD w INTEGER")
        assert not session.begin_lookup(lookup, sql)
