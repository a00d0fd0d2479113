"""The live view shows a running statement's progress, with a bar per shard, or per node if there are many.

Nothing is queried or shown in the first half second. The view disappears before anything else is printed, and however
the statement ends. It reads `duckraft.progress`, and names any blocking session from `duckraft.lock_waits`.
`interpreter.py` runs the statement, and `output.py` decides whether to show progress.
"""

from __future__ import annotations

import itertools
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from duckraft.engine.errors import Error, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.threads import start_thread
from duckraft.engine.types import Row, quote_string

from .formats.cells import show_controls

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.live import Live

    from duckraft.engine.api import Session
    from duckraft.proxy.client import RemoteSession

SHOW_AFTER_S = 0.5
_POLL_INTERVAL_S = 0.2
_POLLS_PER_WAIT_QUERY = 5
"""Lock waits are read less often than the progress, because that asks other nodes."""
_FINAL_POLL_TIMEOUT_S = 1.0
"""A finished statement waits at most this long for its final statistics."""
_RESERVED_LINES = 3
_ECHO_COLUMNS = 3
"""These columns are reserved for the terminal's `^C` echo, which would stay on screen if it wrapped."""
_NARROW_COLUMNS = 50
"""A window narrower than this omits the byte counts."""


@dataclass(frozen=True, slots=True)
class Step:
    """A `Step` is a row of `duckraft.progress`."""

    part: str | None
    node: str
    shards: list[int]
    state: str
    rows: int | None
    bytes: int | None
    percent: float | None


@dataclass(frozen=True, slots=True)
class Bar:
    """A `Bar` is one line of the view. `done` ranges from 0 to 1, and is None if unknown."""

    name: str
    done: float | None
    rows: int | None
    bytes: int | None


class LiveView:
    """A `LiveView` shows the progress of the statement that is starting in `session`.

    `open_session` opens a second session, which polls the progress.
    """

    def __init__(
        self, session: Session | RemoteSession, open_session: Callable[[], Session | RemoteSession]
    ) -> None:
        self._progress_sql = _progress_query(session)
        self._waits_sql = _waits_query(session)
        self._waiting = ""
        self._open_session = open_session
        self._begun_at = time.monotonic()
        self._steps: list[Step] = []
        self._lock = threading.Lock()
        self._live: Live | None = None
        self._is_hidden = False
        self._finished = threading.Event()
        self._thread: threading.Thread | None = None
        self._polling_session: Session | RemoteSession | None = None

    def tick(self) -> None:
        """Start polling and displaying a statement's progress once it has run for `SHOW_AFTER_S`, unless hidden.

        The waiting thread calls this repeatedly.
        """
        if self._thread is None and not self._is_hidden and time.monotonic() - self._begun_at >= SHOW_AFTER_S:
            try:
                self._thread = start_thread(self._poll, name="duckraft-live-view", daemon=True)
            except Error:  # The statement goes on without a view.
                self._is_hidden = True
                return
            with suppress(OSError):  # The statement continues even if the terminal is gone.
                self._show()

    def hide(self) -> None:
        """Remove the view permanently, before other output is printed. This is thread-safe."""
        with self._lock:
            self._is_hidden = True
            live, self._live = self._live, None
            if live is not None:
                with suppress(OSError):  # The terminal is gone.
                    live.stop()

    def end(self, *, has_succeeded: bool) -> str:
        """Stop and remove the progress display. Return a summary line if it was shown and the statement succeeded.

        Otherwise return "".
        """
        self.hide()
        self._finished.set()
        if self._thread is None:
            return ""
        spent_s = time.monotonic() - self._begun_at
        self._thread.join(_FINAL_POLL_TIMEOUT_S if has_succeeded else 0)
        if self._thread.is_alive() and self._polling_session is not None:
            self._polling_session.cancel()
            self._thread.join(_FINAL_POLL_TIMEOUT_S)
        return summary(self._steps, spent_s) if has_succeeded else ""

    def _show(self) -> None:
        """Start the self-refreshing progress display on standard error, unless the view was hidden."""
        from rich.console import Console
        from rich.live import Live

        console = Console(file=sys.stderr, highlight=False, markup=False, emoji=False)
        with self._lock:
            if self._is_hidden:
                return
            self._live = Live(
                console=console,
                get_renderable=lambda: self._render(console.width, console.height),
                refresh_per_second=8,
                transient=True,
                redirect_stdout=False,
                redirect_stderr=False,
            )
            self._live.start()

    def _render(self, columns: int, lines: int) -> RenderableType:
        """Render the latest progress and the elapsed time to fit a terminal of this size."""
        bars = bars_of(self._steps, max(lines - _RESERVED_LINES, 1))
        return draw(bars, time.monotonic() - self._begun_at, columns, self._waiting)

    def _poll(self) -> None:
        """Poll the progress until the statement ends, and then once more."""
        # A user without the privilege to query progress sees only the elapsed time.
        with suppress(Error), self._open_session() as session:
            self._polling_session = session
            for poll in itertools.count():
                is_last = self._finished.is_set()
                result = session.execute(self._progress_sql)
                self._steps = [Step(*row) for row in result.fetchall()]
                if is_last:
                    return
                if poll % _POLLS_PER_WAIT_QUERY == 0:
                    with suppress(ProgrammingError):  # A server of an earlier version lacks the table.
                        self._waiting = waiting_text(session.execute(self._waits_sql).fetchall())
                self._finished.wait(_POLL_INTERVAL_S)


def _progress_query(session: Session | RemoteSession) -> str:
    """Return the SQL that selects a session's rows of `duckraft.progress`."""
    from duckraft.engine.api import Session

    if isinstance(session, Session):
        which = f"= {quote_string(session.name)}"
    else:
        which = f"IN (SELECT session FROM duckraft.sessions WHERE address = {quote_string(session.address)})"
    return (
        "SELECT part, node, shards, state, rows, bytes, percent FROM duckraft.progress "
        f"WHERE session {which} ORDER BY part, shards"
    )


def _waits_query(session: Session | RemoteSession) -> str:
    """Return the SQL that selects the lock for which a session waits, with each of its blockers."""
    from duckraft.engine.api import Session

    column, value = (
        ("session", session.name) if isinstance(session, Session) else ("address", session.address)
    )
    return f"SELECT waits_for, blocked_by FROM duckraft.lock_waits WHERE {column} = {quote_string(value)} ORDER BY ALL"


def waiting_text(waits: Sequence[Row]) -> str:
    """Return a sentence about (lock, blocker) pairs, or "" if there are none."""
    if not waits:
        return ""
    blockers = ", ".join(dict.fromkeys(blocker for _, blocker in waits))
    return f"Blocked by {blockers}: waiting for a lock on {waits[0][0]}"


def bars_of(steps: Sequence[Step], count_max: int) -> list[Bar]:
    """Return one progress bar per row of `duckraft.progress`, or one per node beyond `count_max` rows."""
    if len(steps) <= count_max:
        return [_bar_of(step) for step in steps]
    nodes: dict[str, list[Step]] = {}
    for step in steps:
        nodes.setdefault(step.node, []).append(step)
    return [
        Bar(
            f"{node}: {_count(len(some), 'shard')}",
            sum(step.state == "done" for step in some) / len(some),
            _sum([step.rows for step in some]),
            _sum([step.bytes for step in some]),
        )
        for node, some in list(nodes.items())[:count_max]
    ]


def _bar_of(step: Step) -> Bar:
    """Convert one progress row to a bar, labeled with its node and its shard or number of shards."""
    if step.part is None:
        done = None if step.percent is None else step.percent / 100
        return Bar(
            f"{step.node}: {_count(len(step.shards), 'shard')}" if step.shards else step.node,
            done,
            None,
            None,
        )
    done = {"waiting": 0.0, "done": 1.0}.get(step.state)
    return Bar(f"{step.node}: shard {step.shards[0]}", done, step.rows, step.bytes)


def draw(bars: Sequence[Bar], elapsed_s: float, columns: int, waiting: str = "") -> RenderableType:
    """Render the elapsed time, and either a lock wait or each progress bar with its percentage, rows and bytes."""
    from rich.console import Group
    from rich.constrain import Constrain
    from rich.progress_bar import ProgressBar
    from rich.table import Table
    from rich.text import Text

    heading = Text(f"{elapsed_s:.1f} s, Ctrl-C cancels", style="dim", no_wrap=True)
    width = max(columns - _ECHO_COLUMNS, 1)
    if waiting:
        return Group(heading, Constrain(Text(show_controls(waiting)), width))
    is_narrow = columns < _NARROW_COLUMNS
    table = Table.grid(padding=(0, 1), expand=True)
    table.width = width
    table.add_column(no_wrap=True, overflow="ellipsis", max_width=max(columns // 3, 1))
    table.add_column(ratio=1)
    for _ in range(2 if is_narrow else 3):
        table.add_column(justify="right", no_wrap=True, overflow="crop")
    for bar in bars:
        drawn = ProgressBar(
            total=None if bar.done is None else 1.0, completed=bar.done or 0, pulse=bar.done is None
        )
        percent = "" if bar.done is None else f"{bar.done:.0%}"
        amounts = ["" if bar.rows is None else _count(bar.rows, "row")]
        if not is_narrow:
            amounts.append("" if bar.bytes is None else size(bar.bytes))
        table.add_row(Text(show_controls(bar.name)), drawn, percent, *amounts)
    return Group(heading, table)


def summary(steps: Sequence[Step], spent_s: float) -> str:
    """Return a line with a statement's duration, shards, rows and bytes, or "" if it used no shard."""
    shards = len({shard for step in steps for shard in step.shards})
    nodes = len({step.node for step in steps})
    where = _count(shards, "shard") + (f" on {nodes} nodes" if nodes > 1 else "")
    rows, size_bytes = _sum([step.rows for step in steps]), _sum([step.bytes for step in steps])
    elapsed = f"{spent_s:.1f} s"
    if not shards:
        return ""
    if rows is None:
        return f"{elapsed} on {where}"
    if any(step.part == "change" for step in steps):
        return f"{elapsed}: {_count(rows, 'row')} written to {where}"
    return f"{elapsed}: {where} sent {_count(rows, 'row')}" + (f", {size(size_bytes)}" if size_bytes else "")


def _sum(numbers: Sequence[int | None]) -> int | None:
    """Return the sum of the numbers that are not None, or None if there are none."""
    known = [number for number in numbers if number is not None]
    return sum(known) if known else None


def _count(count: int, noun: str) -> str:
    """Format a count with its noun, such as `1 row` or `1,200 rows`."""
    return f"{count:,} {noun}" if count == 1 else f"{count:,} {noun}s"


def size(count: float) -> str:
    """Format a byte count in human-readable units."""
    if count < 1000:
        return f"{count:,.0f} bytes"
    for unit in ("kB", "MB", "GB"):
        count /= 1000
        if count < 1000:
            return f"{count:.1f} {unit}"
    return f"{count / 1000:,.1f} TB"
