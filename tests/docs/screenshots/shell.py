r"""The terminal screenshots show the shell, EXPLAIN, a long statement, `\top` and the tour."""

from __future__ import annotations

import tempfile
import threading
import time
from functools import partial
from pathlib import Path

from duckraft.shell.tour.flights import find_flights
from tests.faults.cluster.processes import Cluster, Node
from tests.shell.terminal import CTRL_C, ENTER, Terminal

from .page import IMAGES, TABLES, hold_lock, run_workload
from .terminal_svg import svg

_CTRL_L = "\x0c"
_PROMPT = "flights>"
_BUSIEST = "SELECT carrier, count(*) AS flights FROM flights GROUP BY carrier ORDER BY flights DESC LIMIT 4;"


def take() -> None:
    """Capture the shell with a result and a chart, a plan, a load, cluster activity, and part of the tour."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        _shell(folder)
        _top(folder)
        _tour(folder)


def _save_screenshot(terminal: Terminal, name: str, part: slice = slice(None)) -> None:
    (IMAGES / f"{name}.svg").write_text(svg(terminal, name, part))


def _shell(folder: Path) -> None:
    files = f"read_csv('{find_flights(folder).paths['flights']}', nullstr='NA')"
    with Terminal("--no-rc", str(folder / "flights"), "--shards", "4", state=folder, lines=44) as terminal:
        terminal.wait_for(_PROMPT)
        _type(terminal, f"CREATE TABLE flights SHARD BY HASH (tailnum) AS FROM {files};")
        _type(terminal, _BUSIEST, "SELECT hour, avg(dep_delay) AS delay FROM flights GROUP BY hour \\plot")
        _save_screenshot(terminal, "shell")
        _type(terminal, f"EXPLAIN ANALYZE {_BUSIEST}")
        _save_screenshot(terminal, "explain")


def _type(terminal: Terminal, *lines: str) -> None:
    """Clear the screen, and enter these lines in the shell, waiting for the prompt after each."""
    terminal.send(_CTRL_L)
    terminal.wait_until(lambda: terminal.text == _PROMPT, "an empty screen")
    for count, line in enumerate(lines, 2):
        terminal.send(line + ENTER)
        terminal.wait_until(partial(_has_prompts, terminal, count), "the next prompt")


def _has_prompts(terminal: Terminal, count: int) -> bool:
    return terminal.text.count(_PROMPT) == count and terminal.text.endswith(_PROMPT)


def _top(folder: Path) -> None:
    (folder / "cluster").mkdir()
    with Cluster(folder / "cluster") as cluster:
        node = cluster.primary()
        _progress(node, folder)
        for sql in TABLES:
            node.ask(sql)
        stop = threading.Event()
        threads = [threading.Thread(target=run_workload, args=(node, stop, seed)) for seed in range(3)]
        threads += [threading.Thread(target=hold_lock, args=(node, stop)) for _ in range(2)]
        for thread in threads:
            thread.start()
        try:
            with Terminal(
                "--no-rc", node.place.url, "-c", "\\top", state=folder, columns=80, lines=24
            ) as terminal:
                terminal.wait_for("blocked by")
                terminal.wait_for("per second by shard")
                _save_screenshot(terminal, "top")
                terminal.send("q")
                terminal.end()
        finally:
            stop.set()
            for thread in threads:
                thread.join()


def _progress(node: Node, folder: Path) -> None:
    """Take a screenshot of the progress display of a query that reads on three nodes."""
    node.ask("CREATE TABLE readings (id BIGINT, value DOUBLE) SHARD BY HASH (id)")
    node.ask("INSERT INTO readings SELECT i, sin(i) FROM range(3000000) AS r (i)")
    # A lagging replica is not used for other nodes' reads.
    while node.ask("SELECT max(lag_entries) FROM duckraft.replicas") != [(0,)]:
        time.sleep(0.05)
    with Terminal("--no-rc", node.place.url, state=folder) as terminal:
        terminal.send(f"SET duckraft_binding = 'nodes';{ENTER}")
        terminal.wait_for("SET\n")
        query = "SELECT id % 10 AS kind, median(value), count(DISTINCT value) FROM readings GROUP BY kind;"
        terminal.send(f"{_CTRL_L}{query}{ENTER}")
        terminal.wait_until(lambda: terminal.text.count(" MB") == 4, "what four shards have sent")
        _save_screenshot(terminal, "progress")
        terminal.send(CTRL_C)
        terminal.wait_for("Canceled.")


def _tour(folder: Path) -> None:
    """Take a screenshot of the chapters in which a node is killed and the totals are checked."""
    arguments = ("tour", "--no-pause", "--chapter", "7", "--chapter", "9")
    with Terminal(*arguments, state=folder, lines=100) as terminal:
        assert terminal.end() == 0, terminal.text
        shown = terminal.text.splitlines()
        first = next(number for number, line in enumerate(shown) if "7. A node is killed" in line)
        last = next(number for number, line in enumerate(shown) if "The totals agree" in line)
        _save_screenshot(terminal, "tour", slice(first, last + 1))
