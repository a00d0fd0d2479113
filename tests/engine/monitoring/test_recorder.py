"""The recorder tracks a statement's progress while it runs."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.monitoring.recorder import expect, recording, work
from duckraft.engine.planner.costs import Step, StepState


def test_steps_report_progress_per_shard() -> None:
    with recording() as recorder:
        expect("a", {0: "", 1: "n2"})
        with work("a", 0) as done:
            done.rows, done.bytes = 5, 40
            assert recorder.steps() == [
                Step("a", (0,), StepState.ACTIVE, "", 5, 40),
                Step("a", (1,), StepState.WAITING, "n2", 0),
            ]
        with work("a", 0) as again:
            again.rows, again.bytes = 2, 10
        assert recorder.steps()[0] == Step("a", (0,), StepState.DONE, "", 7, 50)


def test_failed_work_is_no_longer_in_progress() -> None:
    with recording() as recorder:
        with pytest.raises(ValueError, match="broken"), work("a", 0):
            raise ValueError("broken")
        assert not recorder.in_progress


@pytest.mark.slow
@pytest.mark.parametrize(
    ("binding", "expected"),
    [
        ("attached", [(None, "local", [0, 1], "done", None)]),
        ("streamed", [("fragment_1", "local", [0], "done", 1), ("fragment_1", "local", [1], "done", 1)]),
    ],
)
def test_the_table_of_progress_has_the_last_statement_of_each_session(
    binding: str, expected: list[object]
) -> None:
    with Database.open(shards=2) as database, database.session() as session, database.session() as other:
        session.execute("CREATE TABLE t (a BIGINT) SHARD BY HASH (a)")
        session.execute("INSERT INTO t SELECT * FROM range(100)")
        session.execute(f"SET duckraft_binding = '{binding}'")
        session.execute("SELECT sum(a) FROM t").fetchall()
        question = (
            f"SELECT part, node, shards, state, rows FROM duckraft.progress WHERE session = '{session.name}'"
        )
        assert other.execute(f"{question} ORDER BY shards").fetchall() == expected
