r"""`\plot` draws a result as a chart."""

from __future__ import annotations

from typing import TYPE_CHECKING

from duckraft.engine.parser.api import StatementKind, classify

from ..exceptions import CommandError
from .command import Command, Group

if TYPE_CHECKING:
    from ..interpreter import Interpreter

_ROWS_MAX = 100_000
"""No terminal can show more points. Larger results are rejected, because a truncated chart would mislead."""
_PLOTTABLE_KINDS = (StatementKind.QUERY, StatementKind.SHOW_CATALOG, StatementKind.ADMIN)


def _plot(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\plot`: execute the query buffer and draw its result as a text chart. Writes are rejected."""
    from ..chart import chart_of, draw

    sql = shell.take_query_buffer()
    if classify(sql).kind not in _PLOTTABLE_KINDS:
        raise CommandError("\\plot requires a query: it does not repeat a write")
    columns, rows = shell.read(sql, rows_max=_ROWS_MAX + 1)
    if len(rows) > _ROWS_MAX:
        raise CommandError(f"\\plot is limited to {_ROWS_MAX:,} rows: aggregate them first")
    chart = chart_of(columns, rows)
    if chart is None:
        raise CommandError("no numeric values to plot" if rows else "no rows to plot")
    shell.output.drawing(lambda width, height, colour: draw(chart, width, height, colour))


COMMANDS = (
    Command(
        name="\\plot",
        group=Group.STATEMENTS,
        help="Run the query buffer (or the last query) and plot the result.",
        details="Numeric columns are plotted against the first column: as lines if it contains numbers or times,\n"
        "otherwise as bars. A single column is plotted in row order.",
        example="SELECT carrier, count(*) FROM flights GROUP BY ALL ORDER BY 2 DESC \\plot",
        run=_plot,
    ),
)
