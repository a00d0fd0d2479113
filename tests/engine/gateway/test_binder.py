"""The binder looks up DuckDB's functions once for the planner, and detects user macros."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.session import Session


def test_a_new_session_need_not_ask_for_duckdbs_functions(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    known = session.context.binder.functions()
    assert (known["upper"].kind, known["sum"].kind, known["random"].consistent) == (
        "scalar",
        "aggregate",
        False,
    )
    monkeypatch.delattr(duck, "rows")
    assert database.session().context.binder.functions() == known


def _macro(session: Session, path: Path) -> None:
    session.execute("CREATE MACRO upper(x) AS 'z'")


def _temporary_macro(session: Session, path: Path) -> None:
    session.execute("CREATE TEMP MACRO upper(x) AS 'z'")


def _attached_macro(session: Session, path: Path) -> None:
    with duckdb.connect(str(path)) as other:
        other.execute("CREATE MACRO upper(x) AS 'z'")
    session.execute(f"ATTACH '{path}' AS other")


@pytest.mark.slow
@pytest.mark.parametrize("make", [_macro, _temporary_macro, _attached_macro])
def test_a_macro_that_hides_a_function_is_noticed(
    database: Database, tmp_path: Path, make: Callable[[Session, Path], None]
) -> None:
    with database.session() as session:
        assert session.context.binder.functions()["upper"].kind == "scalar"
    with database.session() as session:
        make(session, tmp_path / "other.duckdb")
        assert session.context.binder.functions()["upper"].kind == "macro"


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ("x::date", "CAST(x AS DATE)", True),
        ("x::decimal(7, 2)", "x::DECIMAL(7, 2)", True),
        ("x::decimal(7, 2)", "x::DECIMAL(7, 3)", False),
        ("x::date", "x::TIMESTAMP", False),
        ("x::ENUM('a')", "x::ENUM('A')", False),
        ("x::STRUCT(a INTEGER)", "x::STRUCT(A INTEGER)", False),
        ("x IS NOT NULL AS a", "NOT x IS NULL AS a", True),
        ("x IS NOT NULL", "x IS NULL", False),
        ("(x IS NOT NULL) = y", "NOT (x IS NULL) = y", False),
    ],
)
def test_another_spelling_has_the_same_meaning(session: Session, one: str, other: str, is_same: bool) -> None:
    assert session.context.binder.same_meaning(f"SELECT {one}", f"SELECT {other}") is is_same
