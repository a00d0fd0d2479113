"""This benchmark measures the interactive shell's time to its first prompt, and its keystroke latency.

Keys are typed into a shell on a database with many tables: first while it is still loading their names, and then with
all names loaded and the completion menu open.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import click

from tests.shell.support import command_line
from tests.shell.terminal import CTRL_C, TAB, Terminal

from .measure import percentile

PROMPT = "duckraft>"
FIRST_PROMPT_S = 0.6
ECHO_S = 0.030
_BETWEEN_KEYS_S = 0.05
"""A fast typist presses about twenty keys per second."""
_TEXT = "select m.station, avg(m.value) from measurements_4711 m where m.quality > 3"


def run(tables: int, runs: int) -> bool:
    """Print the startup time and keystroke latencies, and return whether they meet their goals."""
    with tempfile.TemporaryDirectory() as folder:
        state = Path(folder)
        _first_prompt_s(state)
        prompts = [_first_prompt_s(state) for _ in range(runs)]
        program = [sys.executable, str(Path(__file__).with_name("crowded_shell.py")), str(tables)]
        with Terminal.of(program, state=state) as terminal:
            terminal.wait_for_end(PROMPT)
            reading = _echoes_s(terminal)
            _wait_for_names(terminal)
            known = [one for _ in range(runs) for one in _echoes_s(terminal)]
    click.echo(f"first prompt: median of {runs} starts {statistics.median(prompts):.3f} s")
    for what, times in ((f"while {tables:,} tables are read", reading), (f"with {tables:,} tables", known)):
        click.echo(
            f"key to echo, {what}: median {statistics.median(times) * 1000:.1f} ms,"
            f" p95 {percentile(times, 95) * 1000:.1f} ms, most {max(times) * 1000:.1f} ms"
        )
    return statistics.median(prompts) <= FIRST_PROMPT_S and percentile(known, 95) <= ECHO_S


def _first_prompt_s(state: Path) -> float:
    start = time.perf_counter()
    with Terminal.of(command_line(), state=state) as terminal:
        terminal.wait_for_end(PROMPT)
        return time.perf_counter() - start


def _wait_for_names(terminal: Terminal) -> None:
    """Wait until tab completion offers table names."""
    terminal.send("from measurements_99")

    def finds() -> bool:
        terminal.send(TAB)
        return "measurements_9" in terminal.text.partition("\n")[2]

    terminal.wait_until(finds, "a menu with tables")
    terminal.send(CTRL_C)
    terminal.wait_for_end(PROMPT)


def _echoes_s(terminal: Terminal) -> list[float]:
    """Type a statement and discard it. Return the seconds that each key took to appear on the screen."""
    times = []
    column, _ = terminal.cursor

    def has_moved_to(column: int) -> Callable[[], bool]:
        return lambda: terminal.cursor[0] == column

    for number, key in enumerate(_TEXT, column + 1):
        start = time.perf_counter()
        terminal.send(key)
        terminal.wait_until(has_moved_to(number), f"the echo of {key}")
        times.append(time.perf_counter() - start)
        time.sleep(_BETWEEN_KEYS_S)
    terminal.send(CTRL_C)
    terminal.wait_until(lambda: terminal.cursor[0] == column, "an empty line")
    return times
