"""`executemany` combines parameter sets into fewer statements where that is safe."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from duckraft.engine.dbapi.executemany import run_many
from duckraft.engine.gateway.results.result import Result

INSERT = "INSERT INTO t VALUES (?, ?)"


class Recorder:
    """This fake remote session records what `run_many` executes."""

    def __init__(self) -> None:
        self.texts: list[str] = []
        self.values: list[Any] = []

    def execute(self, sql: str, parameters: Sequence[Any]) -> Result:
        """Record the statement."""
        self.texts.append(sql)
        self.values += parameters
        return Result((), "INSERT", rowcount=len(parameters) // 2)


@pytest.mark.parametrize(
    ("sql", "sets", "statements"),
    [
        (INSERT, [(n, "x") for n in range(1200)], 3),
        ('insert into main.t (k, "v w") values(?,?);', [(n, None) for n in range(20)], 1),
        (INSERT, [(n, "x") for n in range(9)], 1),
        (INSERT, [(1, "x")], 1),
        (INSERT, [(n, n if n % 2 else "x") for n in range(20)], 20),
        (INSERT, [(n, [1]) for n in range(20)], 20),
        ("INSERT INTO t VALUES ($1, $2)", [(n, "x") for n in range(20)], 1),
        ("INSERT INTO t VALUES (?, ?) ON CONFLICT DO NOTHING", [(n, "x") for n in range(20)], 20),
        ("INSERT OR REPLACE INTO t VALUES (?, ?)", [(n, "x") for n in range(20)], 20),
        ("INSERT INTO t VALUES (? + 1, ?)", [(n, "x") for n in range(20)], 20),
        ("UPDATE t SET v = ? WHERE k = ?", [("x", n) for n in range(20)], 20),
    ],
)
def test_rows_are_batched_only_when_equivalent(
    sql: str, sets: list[tuple[object, ...]], statements: int
) -> None:
    session = Recorder()
    assert run_many(session, sql, sets) == len(sets)
    assert len(session.texts) == statements
    assert session.values == [value for values in sets for value in values]
