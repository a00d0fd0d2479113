"""The structured output of EXPLAIN (docs/explain.md) is drawn as a tree in a terminal.

The tree has the same content as the text output. Long SQL wraps within its branch, and per-shard statistics form a
table. `output.py` detects the terminal and its color support.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from duckraft.engine.api import TIERS, Tier

from .messages import escape_controls

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.tree import Tree

Values = dict[str, Any]

_COLOURS = {"local": "cyan", "route": "green", "split": "blue", "gather": "yellow", "change": "magenta"}

_BAR_CHARS = 12


def render(values: Values, width_chars: int, colour: bool) -> str:
    """Render a plan as a tree for a terminal of this width, with escape codes if `colour` is set."""
    from io import StringIO

    from rich.console import Console

    text = StringIO()
    console = Console(
        file=text,
        width=width_chars,
        force_terminal=colour,
        no_color=not colour,
        color_system="standard" if colour else None,
        highlight=False,
        emoji=False,
        markup=False,
    )
    console.print(_tree(_visible(values)))
    return text.getvalue()


def _visible(value: Any) -> Any:
    """Return a plan value with the control characters in all its strings escaped."""
    match value:
        case str():
            return escape_controls(value)
        case dict():
            return {name: _visible(item) for name, item in value.items()}
        case list() | tuple():
            return [_visible(item) for item in value]
        case _:
            return value


def _tree(values: Values) -> Tree:
    """Build the display tree of an EXPLAIN plan: its execution strategy, reason, timings, tables, SQL and merge."""
    from rich.tree import Tree

    tier = values["tier"]
    title = values["statement"] if tier == "change" else tier.capitalize()
    tree = Tree(_line((title, f"bold {_COLOURS[tier]}"), (_title_suffix(values), "")), guide_style="dim")
    if "reason" in values:
        tree.add(_labelled("why", values["reason"]))
    if "incremental_views" in values:
        tree.add(_labelled("incremental views", ", ".join(values["incremental_views"])))
    if "execution_ms" in values:
        spent = f"{_count(values['rows'], 'row')} in {values['execution_ms']:,.1f} ms"
        tree.add(_labelled("total", f"{spent}, after {values['planning_ms']:,.1f} ms of planning"))
    if "shard" in values:
        tree.add(_labelled("shard", f"{values['shard']} on {values['node']}"))
    for table in values.get("tables", ()):
        tree.add(_table_line(table))
    for scan in values.get("scans", ()):
        counts = f"{scan['rows_scanned']:,} rows scanned, {scan['rows_matched']:,} matched"
        branch = tree.add(_labelled(f"scan of {scan['table']}", counts))
        if scan["hint"]:
            branch.add(_labelled("hint", scan["hint"]))
    if tier == "change" and values.get("shards"):
        tree.add(_shard_table(values["shards"]))
    if "sql" in values:
        tree.add(_sql(values["sql"]))
    if "merge" in values:
        _add_merge(tree, values)
    return tree


def _add_merge(tree: Tree, values: Values) -> None:
    """Add a branch for the merge step to a plan tree, with its cost, SQL and fragments."""
    merge = values["merge"]
    branch = tree.add(_line(("merge", "bold"), (f"  {_cost(merge)}" if "work_ms" in merge else "", "dim")))
    branch.add(_sql(merge["sql"]))
    for fragment in values["fragments"]:
        _add_fragment(branch, fragment, fragment["name"])


def _add_fragment(tree: Tree, fragment: Values, title: str) -> None:
    """Add a branch for a fragment, with its shards, SQL, tables, statistics and the fragments that feed it."""
    shards = fragment["shards"]
    numbers = ", ".join(str(shard["shard"]) for shard in shards)
    where = f" on {'shard' if len(shards) == 1 else 'shards'} {numbers}"
    branch = tree.add(_line((title, "bold"), (where, "")))
    branch.add(_labelled("why", fragment["reason"]))
    branch.add(_sql(fragment["sql"]))
    for table in fragment["tables"]:
        branch.add(_table_line(table))
    for move in fragment.get("moves", ()):
        about = f"about {move['estimated_rows']:,} rows, {move['estimated_bytes']:,} bytes"
        _add_fragment(branch, move["source"], f"{move['name']}: {move['kind']}, {about}, source")
    if fragment.get("counted_with"):
        branch.add(_labelled("counted with", ", ".join(fragment["counted_with"])))
    if any("work_ms" in shard for shard in shards):
        branch.add(_shard_table(shards))


def _shard_table(shards: list[Values]) -> RenderableType:
    """Return a table of per-shard statistics, with bars for work time that reveal the slowest shard."""
    from rich.table import Table

    heads = {"rows": "rows", "bytes": "bytes", "rows_scanned": "rows scanned", "work_ms": "ms of work"}
    known = {name: head for name, head in heads.items() if any(name in shard for shard in shards)}
    table = Table(box=None, pad_edge=False, header_style="dim")
    table.add_column("shard", justify="right")
    table.add_column("node")
    for head in known.values():
        table.add_column(head, justify="right")
    max_ms = max((shard.get("work_ms", 0) for shard in shards), default=0)
    if max_ms:
        table.add_column(no_wrap=True)
    for shard in shards:
        cells = [f"{shard[name]:,}" if name in shard else "-" for name in known]
        if max_ms:
            cells.append("█" * max(round(shard.get("work_ms", 0) / max_ms * _BAR_CHARS), 1))
        table.add_row(str(shard["shard"]), shard["node"], *cells)
    return table


def _table_line(table: Values) -> RenderableType:
    """Return the plan line that says which of a table's shards are used, and why."""
    if table["reference"]:
        shards = "reference"
    elif len(table["shards"]) == table["of"]:
        shards = f"all {table['of']} shards"
    else:
        numbers = ", ".join(map(str, table["shards"]))
        shards = f"{'shard' if len(table['shards']) == 1 else 'shards'} {numbers or 'none'} of {table['of']}"
    return _line((table["name"], "cyan"), (f": {shards} ", ""), (f"({table['reason']})", "dim"))


def _title_suffix(values: Values) -> str:
    """Return the words after a plan's title that explain its execution strategy, or "" for sharded DML."""
    if values["tier"] == "change":
        return "" if values["tables"] else ": no sharded table is involved"
    return TIERS[Tier(values["tier"])].removeprefix(values["tier"].capitalize())


def _cost(part: Values) -> str:
    """Format a plan step's measured rows, bytes and work time."""
    return (
        f"{_count(part['rows'], 'row')}, {_count(part['bytes'], 'byte')}, {part['work_ms']:,.1f} ms of work"
    )


def _count(number: int, noun: str) -> str:
    """Format a count with its noun, such as `1 row` or `1,200 rows`."""
    return f"{number:,} {noun}" if number == 1 else f"{number:,} {noun}s"


def _labelled(label: str, text: str) -> RenderableType:
    """Return the line `label: text`, with the label dimmed."""
    return _line((f"{label}: ", "dim"), (text, ""))


def _sql(text: str) -> RenderableType:
    """Return SQL as a syntax-highlighted, word-wrapped block."""
    from rich.syntax import Syntax

    return Syntax(text.strip(), "sql", theme="ansi_dark", word_wrap=True, background_color="default")


def _line(*parts: tuple[str, str]) -> RenderableType:
    """Join pairs of text and style into one styled line."""
    from rich.text import Text

    return Text.assemble(*parts)
