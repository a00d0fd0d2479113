"""The live view shows the progress of a long-running statement."""

from __future__ import annotations

from pathlib import Path

import pytest
from rich.console import Console

from duckraft.engine.database import Database
from duckraft.proxy.client import connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.shell.live_view import Bar, LiveView, Step, bars_of, draw, summary
from tests.proxy.server_thread import serving

from .terminal import CTRL_C, ENTER, Terminal

_READ = [
    Step("fragment_1", "n1", [0], "done", 1000, 2_000_000, None),
    Step("fragment_1", "n1", [1], "active", 500, 1_500_000, None),
    Step("fragment_1", "n2", [2], "waiting", 0, None, None),
]
_ENDLESS = "INSERT INTO t SELECT i FROM range(100000000000) AS r (i);"


def _text(bars: list[Bar], columns: int) -> str:
    console = Console(width=columns, color_system=None)
    with console.capture() as capture:
        console.print(draw(bars, 1.25, columns))
    return capture.get()


def test_bars_are_per_shard_or_per_node_if_there_are_many_shards() -> None:
    assert bars_of(_READ, 3) == [
        Bar("n1: shard 0", 1.0, 1000, 2_000_000),
        Bar("n1: shard 1", None, 500, 1_500_000),
        Bar("n2: shard 2", 0.0, 0, None),
    ]
    assert bars_of(_READ, 2) == [
        Bar("n1: 2 shards", 0.5, 1500, 3_500_000),
        Bar("n2: 1 shard", 0.0, 0, None),
    ]


def test_shards_scanned_together_share_a_bar_with_duckdbs_estimate() -> None:
    assert bars_of([Step(None, "n1", [0, 1], "active", None, None, 40.0)], 9) == [
        Bar("n1: 2 shards", 0.4, None, None)
    ]


def test_the_view_fits_any_window() -> None:
    first, shard, *_ = _text(bars_of(_READ, 9), 80).splitlines()
    assert first == "1.2 s, Ctrl-C cancels"
    assert shard.startswith("n1: shard 0 ")
    assert shard.endswith("100% 1,000 rows 2.0 MB")
    for columns in (1, 10, 30):
        assert max(map(len, _text(bars_of(_READ, 9), columns).splitlines())) <= columns


def test_the_summary_line_shows_the_available_statistics() -> None:
    assert summary(_READ, 3.21) == "3.2 s: 3 shards on 2 nodes sent 1,500 rows, 3.5 MB"
    assert summary([Step("change", "n1", [0], "done", 1, None, None)], 1) == "1.0 s: 1 row written to 1 shard"
    assert summary([Step(None, "n1", [0, 1], "done", None, None, None)], 1) == "1.0 s on 2 shards"
    assert summary([], 1) == ""


def test_a_short_statement_has_no_view() -> None:
    with Database.open() as database, database.session() as session:
        view = LiveView(session, database.session)
        view.tick()
        assert view.end(has_succeeded=True) == ""


@pytest.mark.slow
def test_a_load_is_watched_and_cancelled_in_a_terminal(tmp_path: Path) -> None:
    with Terminal("--no-rc", state=tmp_path) as terminal:
        terminal.wait_for("duckraft>")
        terminal.send(f"CREATE TABLE t (a BIGINT) SHARD BY HASH (a); {_ENDLESS}{ENTER}")
        terminal.wait_for("local: shard 0 ")
        terminal.send(CTRL_C)
        terminal.wait_for("Canceled.")
        assert "local: shard" not in terminal.text
        assert "Ctrl-C cancels" not in terminal.text


def test_the_statement_of_a_server_is_found_among_those_of_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("duckraft.shell.live_view.SHOW_AFTER_S", 0.0)
    monkeypatch.setattr("duckraft.shell.live_view._FINAL_POLL_TIMEOUT_S", 60.0)
    with (
        Database.open(shards=2) as database,
        serving(database, LinesConnection) as running,
        connect_remote(f"duckraft://127.0.0.1:{running.port}") as remote,
        remote.session() as session,
    ):
        session.execute("CREATE TABLE t (a BIGINT) SHARD BY HASH (a)")
        session.execute("INSERT INTO t SELECT * FROM range(1000)")
        view = LiveView(session, remote.session)
        view.tick()
        assert view.end(has_succeeded=True).endswith(" s: 1,000 rows written to 2 shards")


@pytest.mark.slow
def test_a_window_that_is_closed_ends_the_load(tmp_path: Path) -> None:
    with Terminal("--no-rc", state=tmp_path) as terminal:
        terminal.wait_for("duckraft>")
        terminal.send(f"CREATE TABLE t (a BIGINT) SHARD BY HASH (a); {_ENDLESS}{ENTER}")
        terminal.wait_for("local: shard 0 ")
        terminal.terminate()
        assert terminal.end() == 129


@pytest.mark.slow
def test_a_waiting_statement_names_its_blocker(tmp_path: Path) -> None:
    with (
        Database.open(shards=1) as database,
        serving(database, LinesConnection) as running,
        database.session() as holder,
        Terminal("--no-rc", f"duckraft://127.0.0.1:{running.port}", state=tmp_path) as terminal,
    ):
        holder.execute("LOCK RESOURCE 'import'")
        terminal.wait_for_end(">")
        terminal.send(f"LOCK RESOURCE 'import';{ENTER}")
        terminal.wait_for(f"Blocked by {holder.name}: waiting for a lock on resource 'import'")
        holder.execute("UNLOCK RESOURCE 'import'")
        terminal.wait_for_end(">")
        assert "Blocked" not in terminal.text
