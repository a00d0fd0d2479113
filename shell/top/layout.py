r"""`\top` is laid out as a few tables that fit a window of any size."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from ..formats.cells import show_controls
from .sample import Rate, Sample, rates, shard_rates

if TYPE_CHECKING:
    from collections.abc import Sequence

_NARROW_COLUMNS = 60
_SHARD_COLUMNS = 19
"""Each shard's bar takes this many columns, including its labels."""
_BAR_CHARS = 8
_AGE_CHARS = 7
_STATES = {
    "queued": "yellow",
    "waiting": "yellow",
    "failed in transaction": "red",
    "idle in transaction": "magenta",
}


def draw(before: Sample | None, now: Sample, columns: int, lines: int) -> RenderableType:
    r"""Render the `\top` screen: totals, nodes, shard load, lock waits and running statements, as far as they fit.

    Rates are computed against `before`, which is None for the first sample.
    """
    speeds = {} if before is None else rates(before, now)
    parts: list[RenderableType] = [
        _head(speeds, columns),
        _nodes(now, speeds, columns, max(lines // 3, 2)),
    ]
    left = lines - 2 - min(len(now.nodes), max(lines // 3, 2))
    shards = {} if before is None else shard_rates(before, now)
    if shards and left > 6:
        table, height = _shards(shards, columns, max(left // 3, 1))
        parts += [_title("Statements per second by shard"), table]
        left -= height + 1
    if now.waits and left > 5:
        count = min(len(now.waits), max(left // 3, 1))
        parts += [_title(f"Waiting for locks: {len(now.waits)}"), _waits(now, count)]
        left -= count + 1
    if left > 1:
        parts += [
            _title(f"Running or in a transaction: {len(now.running)}"),
            _running(now, left - 1, columns),
        ]
    return Group(*parts)


def _head(speeds: dict[str, Rate], columns: int) -> RenderableType:
    """Render the top line: total statements and failures per second, the time and the quit key."""
    statements = sum(rate.statements for rate in speeds.values())
    errors = sum(rate.errors for rate in speeds.values())
    summary = f"{statements:,.0f} statements/s, {errors:,.0f} failed/s" if speeds else "measuring …"
    grid = Table.grid(expand=True)
    grid.add_column(no_wrap=True, overflow="ellipsis")
    grid.add_column(justify="right", no_wrap=True)
    grid.add_row(
        Text(summary, "bold"),
        Text("q ends" if columns < _NARROW_COLUMNS else f"{time.strftime('%H:%M:%S')}  q ends"),
    )
    return grid


def _nodes(now: Sample, speeds: dict[str, Rate], columns: int, count: int) -> RenderableType:
    """Render a table of up to `count` nodes, with their status, throughput, latency and replication lag."""
    wide = columns >= _NARROW_COLUMNS
    heads = ["node", *(["role", "status", "health"] if wide else ["status"]), "stmt/s", "mean ms", "lag s"]
    table = _table(heads, right_from=3 if wide else 2)
    for node in now.nodes[:count]:
        rate = speeds.get(node.name)
        table.add_row(
            show_controls(node.name),
            *([node.role] if wide else []),
            Text(node.status, "green" if node.status == "up" else "red"),
            *([_format_number(node.health, 0)] if wide else []),
            _format_number(None if rate is None else rate.statements, 0),
            _format_number(None if rate is None else rate.mean_ms, 1),
            _format_number(node.lag_s, 1),
        )
    return table


def _shards(shards: dict[int, float], columns: int, lines: int) -> tuple[RenderableType, int]:
    """Return a grid of bars that show each shard's statements per second, and the grid's height in lines."""
    across = max(columns // _SHARD_COLUMNS, 1)
    max_rate = max(shards.values()) or 1
    cells = []
    for shard, rate in list(shards.items())[: across * lines]:
        bar = "█" * round(rate / max_rate * _BAR_CHARS)
        cells.append(
            Text.assemble((f"{shard:>3} ", "dim"), (f"{bar:·<{_BAR_CHARS}}", "cyan"), f" {rate:,.0f}")
        )
    grid = Table.grid()
    for _ in range(across):
        grid.add_column(no_wrap=True, width=min(_SHARD_COLUMNS, columns))
    rows = [cells[start : start + across] for start in range(0, len(cells), across)]
    for row in rows:
        grid.add_row(*row)
    return grid, len(rows)


def _waits(now: Sample, count: int) -> RenderableType:
    """Render up to `count` lock waits, each as a line with the session, its blockers and the lock."""
    lines = [
        f"{wait.node} {wait.session} blocked by {', '.join(wait.blocked_by)}: {wait.mode} on {wait.resource}"
        for wait in now.waits[:count]
    ]
    return Group(*(Text(show_controls(line), no_wrap=True, overflow="ellipsis") for line in lines))


def _running(now: Sample, lines: int, columns: int) -> RenderableType:
    """Render the active sessions with their age and statement, and in a wide window their user and state."""
    wide = columns >= _NARROW_COLUMNS
    grid = Table.grid(padding=(0, 1))
    grid.add_column(justify="right", no_wrap=True, min_width=_AGE_CHARS)
    for _ in range(2 if wide else 0):
        grid.add_column(no_wrap=True, overflow="ellipsis", max_width=columns // 4)
    grid.add_column(no_wrap=True, overflow="ellipsis", ratio=1)
    for statement in now.running[:lines]:
        cells: list[RenderableType] = [f"{max(statement.age_s, 0):,.1f} s"]
        if wide:
            who = f"{statement.node} {statement.session}" + (f" {statement.user}" if statement.user else "")
            cells += [show_controls(who), Text(statement.state, _STATES.get(statement.state, "green"))]
        grid.add_row(*cells, show_controls(" ".join(statement.statement.split())))
    return grid


def _table(heads: Sequence[str], right_from: int) -> Table:
    """Return an empty borderless table with these headings, right-aligned from column `right_from` on."""
    table = Table(box=None, pad_edge=False, header_style="dim", expand=True)
    for number, head in enumerate(heads):
        table.add_column(head, justify="right" if number >= right_from else "left", no_wrap=True)
    return table


def _title(text: str) -> RenderableType:
    """Render a section heading in bold, truncated to one line."""
    return Text(text, "bold", no_wrap=True, overflow="ellipsis")


def _format_number(value: float | None, digits: int) -> str:
    """Format a number with thousands separators and `digits` decimals, or `-` for None."""
    return "-" if value is None else f"{value:,.{digits}f}"
