"""`\\top` shows live database activity."""

from __future__ import annotations

from pathlib import Path

import pytest
from rich.console import Console

from duckraft.engine.database import Database
from duckraft.shell.exceptions import StopScript
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.top.layout import draw
from duckraft.shell.top.sample import Node, Rate, Running, Sample, Wait, rates, shard_rates, take_sample

from .terminal import ENTER, UP, Terminal

_BEFORE = Sample(10, [], {"n1": (100, 5, 1000)}, {("n1", 0): 50})
_NOW = Sample(
    12,
    [Node("n1", "primary", "up", 100, 0.0), Node("n2", "replica", "down", None, None)],
    {"n1": (300, 7, 2000), "n2": (9, 0, 9)},
    {("n1", 0): 90, ("n1", 1): 20, ("n2", 1): 900},  # n2 has not answered before.
    [Running("n1", "s1", "ada", "active", 3.25, "SELECT '\x1b[2J'\nFROM flights")],
    [Wait("n1", "s2", "key 5 of flights shard 0", "EXCLUSIVE", ["s1"])],
)


def _screen(columns: int, lines: int, before: Sample | None = _BEFORE) -> list[str]:
    console = Console(width=columns, height=lines, color_system=None)
    with console.capture() as capture:
        console.print(draw(before, _NOW, columns, lines))
    return capture.get().splitlines()


def test_rates_cover_the_interval_between_two_samples() -> None:
    assert rates(_BEFORE, _NOW) == {"n1": Rate(100, 1, 5.0)}
    assert shard_rates(_BEFORE, _NOW) == {0: 20, 1: 10}
    assert rates(_NOW, _BEFORE)["n1"].mean_ms is None  # It was started anew.


def test_all_parts_are_on_a_usual_screen() -> None:
    screen = _screen(80, 24)
    assert screen[0].startswith("100 statements/s, 1 failed/s")
    assert screen[2].split() == ["n1", "primary", "up", "100", "100", "5.0", "0.0"]
    assert screen[3].split() == ["n2", "replica", "down", "-", "-", "-", "-"]
    assert "0 ████████ 20" in screen[5]
    assert screen[7].rstrip() == "n1 s2 blocked by s1: EXCLUSIVE on key 5 of flights shard 0"
    assert screen[9].split(maxsplit=5) == [
        "3.2",
        "s",
        "n1",
        "s1",
        "ada",
        "active SELECT '\\x1b[2J' FROM flights",
    ]


@pytest.mark.parametrize(("columns", "lines"), [(1, 1), (20, 5), (40, 10), (80, 24), (300, 60)])
def test_top_fits_any_window(columns: int, lines: int) -> None:
    for before in (None, _BEFORE):
        screen = _screen(columns, lines, before)
        assert max(map(len, screen)) <= columns
        assert len(screen) <= max(lines, 4)


def test_a_sample_shows_lock_waits_and_excludes_itself() -> None:
    with Database.open(shards=2) as database, database.session() as session, database.session() as asking:
        session.execute("CREATE TABLE t (a INTEGER) SHARD BY HASH (a)")
        session.execute("BEGIN")
        session.execute("INSERT INTO t VALUES (1)")
        sample = take_sample(lambda sql: asking.execute(sql).fetchall())
        assert [node.name for node in sample.nodes] == ["local"]
        assert [(one.session, one.state) for one in sample.running] == [(session.name, "idle in transaction")]
        assert sample.work["local"][0] == 3
        assert take_sample(lambda sql: asking.execute(sql).fetchall()).work == sample.work


@pytest.mark.slow
def test_q_quits_top_and_returns_to_the_prompt(tmp_path: Path) -> None:
    with Terminal("--no-rc", state=tmp_path) as terminal:
        terminal.wait_for("duckraft>")
        terminal.send(f"\\top 0.1{ENTER}")
        terminal.wait_for("0 statements/s")
        terminal.resize(40, 12)
        terminal.wait_until(lambda: "health" not in terminal.text, "the narrow screen")
        terminal.send(UP)
        terminal.resize(80, 24)
        terminal.wait_until(lambda: "health" in terminal.text, "the screen, which an arrow does not end")
        terminal.send("q")
        terminal.send(f"SELECT 6 * 7;{ENTER}")
        terminal.wait_for("42")


def test_top_needs_a_terminal(shell: Interpreter, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(StopScript):
        shell.run_text("\\top")
    assert "\\top requires a terminal" in capsys.readouterr().err
