"""`rowid`: a statement in words that number the rows of tables, where DuckDB numbers those of shards.

A row's number is DuckDB's on its shard, plus `SHARD_STEP` for each shard before it. Numbers without gaps would be
nearer to those of one DuckDB, but every insert would give them to other rows than those of which they were read.
Promises: `*` has no more columns than before. The table that a change is about is left as it is written.
Leaves to others: where the rows of a shard are read from, and the numbers of that table
(`executor/dml/computed_rows.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence

from sqlglot import exp

from ..catalog.model import Catalog, Table
from ..errors import NotSupportedError
from ..parser.names import folded
from ..parser.reader import Reader
from ..types import quote_identifier
from .analysis import Analysis, TableRef, analyse

SHARD_STEP = 10**12
"""The numbers of 4,096 shards stay below 2**53, and below those that DuckDB gives rows that are not committed."""

Numbered = Callable[[Table, int], tuple[str, str]]
"""For a shard of a table: the relation with its rows, and the column of that with DuckDB's numbers."""
_Edit = tuple[int, int, str]
"""A span of the text, and what is to stand there."""


def number_sql(shard: int, number: str) -> str:
    """SQL for the rowid of a row of a shard. number: SQL for DuckDB's."""
    return f"{number} + {shard * SHARD_STEP}" if shard else number


def rowid_across_groups(group: int, count: int) -> str:
    """SQL for the rowid in a distributed table, from `rowid` in one of its groups. Their shards are interleaved."""
    return f"(rowid // {SHARD_STEP} * {count} + {group}) * {SHARD_STEP} + rowid % {SHARD_STEP}"


def group_and_rowid(count: int) -> tuple[str, str]:
    """The inverse of `rowid_across_groups`."""
    return (
        f"rowid // {SHARD_STEP} % {count}",
        f"rowid // {SHARD_STEP * count} * {SHARD_STEP} + rowid % {SHARD_STEP}",
    )


def with_row_numbers(text: str, catalog: Catalog, numbered: Numbered, temporaries: Container[str]) -> str:
    """The statement with a subquery in the place of each table whose rowid it may mean; else the same text.

    temporaries: folded names that mean a temporary table or view, which has DuckDB's own numbers or none.
    Raises NotSupportedError where the column of that subquery would show.
    """
    analysis = analyse(text, catalog, must=True)
    found = [] if analysis is None else _numbered_refs(analysis)
    refs = [ref for ref in found if ref.table.key[0] != "main" or folded(ref.node.name) not in temporaries]
    if not refs:
        return text
    edits = [(ref.start, ref.end, _subquery(ref, numbered)) for ref in refs]
    for scope in {id(_scope(ref)): _scope(ref) for ref in refs}.values():
        edits += _hiding(Reader(text), scope, [ref for ref in refs if _scope(ref) is scope])
    for start, end, words in sorted(edits, reverse=True):
        text = text[:start] + words + text[end:]
    return text


def _numbered_refs(analysis: Analysis) -> list[TableRef]:
    """The tables that each `rowid` may be of: those of the nearest FROM around it that has some."""
    root = analysis.root
    target = root.this.this if isinstance(root.this, exp.Schema) else root.this
    found: dict[TableRef, None] = {}
    for name in root.find_all(exp.Identifier):
        if name.name.lower() != "rowid" or not isinstance(name.parent, exp.Column | exp.Join):
            continue
        qualifier = name.parent.table.lower() if isinstance(name.parent, exp.Column) else ""
        around: exp.Expr | None = name.parent
        refs: list[TableRef] = []
        while around is not None and not refs:
            refs = [
                ref for ref in analysis.refs if _scope(ref) is around and qualifier in ("", ref.name.lower())
            ]
            around = around.parent
        found |= dict.fromkeys(refs)
    return [
        ref
        for ref in found
        if ref.node is not target and all(column.name.lower() != "rowid" for column in ref.table.columns)
    ]


def _scope(ref: TableRef) -> exp.Expr:
    """The statement in which the columns of a table are seen, whatever parentheses its joins stand in."""
    return ref.node.find_ancestor(exp.Select, exp.Update, exp.Delete, exp.Merge) or ref.scope


def numbered_rows(table: Table, numbered: Numbered) -> str:
    """A relation with the rows of a table, and `rowid` as its last column. A distributed one is numbered as a whole."""
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    parts = []
    for shard in range(1 if table.is_distributed else table.strategy.shard_count):
        rows, number = numbered(table, shard)
        parts.append(f"SELECT {columns}, {number_sql(shard, number)} AS rowid FROM {rows}")
    return f"({' UNION ALL '.join(parts)})"


def _subquery(ref: TableRef, numbered: Numbered) -> str:
    return numbered_rows(ref.table, numbered) + ("" if ref.has_alias else f" AS {quote_identifier(ref.name)}")


def _hiding(reader: Reader, scope: exp.Expr, refs: Sequence[TableRef]) -> Iterator[_Edit]:
    """What keeps the numbers of some tables of one FROM out of its stars."""
    names = {ref.name.lower() for ref in refs}
    columns = {column.name.lower() for ref in refs for column in ref.table.columns}
    for node in scope.walk(prune=lambda node: node is not scope and isinstance(node, exp.Select)):
        if _takes_all(node, names - columns):
            raise NotSupportedError(
                "rowid cannot be used together with NATURAL JOIN, PIVOT, a column pattern or a whole-row "
                "reference",
                hint="List the columns explicitly, or read rowid in a separate subquery.",
            )
        if not isinstance(node, exp.Star) or isinstance(node.parent, exp.Count):
            continue
        qualifier = node.parent.table.lower() if isinstance(node.parent, exp.Column) else ""
        meant = [ref for ref in refs if qualifier in ("", ref.name.lower())]
        if meant and isinstance(scope, exp.Select):
            yield _excluding(reader, node, meant)


def _takes_all(node: exp.Expr, tables: set[str]) -> bool:
    """Whether it may mean all columns of one of these tables, without a star."""
    if isinstance(node, exp.Columns):
        return not node.this.is_star
    if isinstance(node, exp.Column):
        return not node.table and node.name.lower() in tables
    return isinstance(node, exp.Pivot) or (isinstance(node, exp.Join) and node.method.upper() == "NATURAL")


def _excluding(reader: Reader, star: exp.Star, refs: Sequence[TableRef]) -> _Edit:
    listed = ", ".join(f"{quote_identifier(ref.name)}.rowid" for ref in refs)
    starts = [lexeme.start for lexeme in reader.lexemes]
    if not star.meta.get("start"):  # A FROM without a SELECT.
        table = starts.index(min(ref.start for ref in refs))
        depths = reader.depths
        at = next(
            at
            for at in range(table, -1, -1)
            if reader.word(at) == "FROM" and depths[at] <= min(depths[at : table + 1])
        )
        return starts[at], starts[at], f"SELECT * EXCLUDE ({listed}) "
    at = max(at for at, start in enumerate(starts) if start <= star.meta["start"])
    if reader.word(at + 1) not in ("EXCLUDE", "EXCEPT") or not star.args.get("except_"):
        end = reader.lexemes[at].end
        return end, end, f" EXCLUDE ({listed}) "
    first = reader.lexemes[at + 2]
    if first.text == "(":
        return first.end, first.end, f"{listed}, "
    last = reader.lexemes[at + 4] if reader.symbol(at + 3) == "." else first
    return first.start, last.end, f"({listed}, {reader.text[first.start : last.end]})"
