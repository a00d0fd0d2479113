"""`rowid` is rewritten to be unique within a table, whereas DuckDB's is unique only within a shard.

A rowid is DuckDB's rowid plus `SHARD_STEP` times the shard number. Gapless numbers would be closer to plain DuckDB, but
every insert would reassign rowids that clients have already read.

The rewrite adds no column to `*`, and leaves the target of a write unchanged; `dml/computed_rows.py` numbers
that. The caller supplies each shard's relation.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence

from sqlglot import exp

from ..catalog.model import Catalog
from ..catalog.objects import Table
from ..errors import NotSupportedError
from ..parser.reader import Reader
from ..types import fold, quote_identifier
from .analysis import Analysis, TableRef, analyse

SHARD_STEP = 10**12
"""With this step, the rowids of 4,096 shards stay below 2**53, and below DuckDB's rowids for uncommitted rows."""

RowidSource = Callable[[Table, int], tuple[str, str]]
"""This returns the relation for a table's shard, and the column in it that has DuckDB's rowid."""
_Edit = tuple[int, int, str]
"""An edit is a text span and its replacement."""


def rowid_sql(shard: int, number: str) -> str:
    """Return SQL for a table-wide rowid, given the SQL `number` for DuckDB's rowid on a shard."""
    return f"{number} + {shard * SHARD_STEP}" if shard else number


def rowid_across_groups(group: int, count: int) -> str:
    """Return SQL that maps a group's `rowid` to the distributed table's, interleaving the groups' shards."""
    return f"(rowid // {SHARD_STEP} * {count} + {group}) * {SHARD_STEP} + rowid % {SHARD_STEP}"


def group_and_rowid(count: int) -> tuple[str, str]:
    """Return SQL for the replication group, and for the rowid there, that a distributed table's `rowid` encodes."""
    return (
        f"rowid // {SHARD_STEP} % {count}",
        f"rowid // {SHARD_STEP * count} * {SHARD_STEP} + rowid % {SHARD_STEP}",
    )


def with_table_rowids(
    text: str, catalog: Catalog, rowid_source: RowidSource, temporaries: Container[str]
) -> str:
    """Replace each table whose rowid a statement may use with a subquery that computes it.

    `temporaries` are the folded names of temporary tables and views, which are left alone. Raises NotSupportedError if
    the extra column cannot be hidden.
    """
    analysis = analyse(text, catalog, must=True)
    found = [] if analysis is None else _rowid_refs(analysis)
    refs = [ref for ref in found if ref.table.key[0] != "main" or fold(ref.node.name) not in temporaries]
    if not refs:
        return text
    edits = [(ref.start, ref.end, _subquery(ref, rowid_source)) for ref in refs]
    for scope in {id(_scope(ref)): _scope(ref) for ref in refs}.values():
        edits += _hide_rowids(Reader(text), scope, [ref for ref in refs if _scope(ref) is scope])
    for start, end, words in sorted(edits, reverse=True):
        text = text[:start] + words + text[end:]
    return text


def _rowid_refs(analysis: Analysis) -> list[TableRef]:
    """Return the tables that any `rowid` may belong to: those in the nearest enclosing FROM with a match."""
    root = analysis.root
    target = root.this.this if isinstance(root.this, exp.Schema) else root.this
    found: dict[TableRef, None] = {}
    for name in root.find_all(exp.Identifier):
        if fold(name.name) != "rowid" or not isinstance(name.parent, exp.Column | exp.Join):
            continue
        qualifier = fold(name.parent.table) if isinstance(name.parent, exp.Column) else ""
        around: exp.Expr | None = name.parent
        refs: list[TableRef] = []
        while around is not None and not refs:
            refs = [
                ref for ref in analysis.refs if _scope(ref) is around and qualifier in ("", fold(ref.name))
            ]
            around = around.parent
        found |= dict.fromkeys(refs)
    return [
        ref
        for ref in found
        if ref.node is not target and all(fold(column.name) != "rowid" for column in ref.table.columns)
    ]


def _scope(ref: TableRef) -> exp.Expr:
    """Return the statement in which a table's columns are visible, ignoring parentheses around joins."""
    return ref.node.find_ancestor(exp.Select, exp.Update, exp.Delete, exp.Merge) or ref.scope


def rowid_subquery(table: Table, rowid_source: RowidSource) -> str:
    """Return a subquery of a table with `rowid` as its last column. A distributed table is numbered as a whole."""
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    parts = []
    for shard in range(1 if table.is_distributed else table.strategy.shard_count):
        rows, number = rowid_source(table, shard)
        parts.append(f"SELECT {columns}, {rowid_sql(shard, number)} AS rowid FROM {rows}")
    return f"({' UNION ALL '.join(parts)})"


def _subquery(ref: TableRef, rowid_source: RowidSource) -> str:
    """Return the subquery with a table-wide `rowid` that replaces a table reference, under the same name."""
    return rowid_subquery(ref.table, rowid_source) + (
        "" if ref.has_alias else f" AS {quote_identifier(ref.name)}"
    )


def _hide_rowids(reader: Reader, scope: exp.Expr, refs: Sequence[TableRef]) -> Iterator[_Edit]:
    """Yield the edits that exclude the rowids of `refs` from the stars in `scope`."""
    names = {fold(ref.name) for ref in refs}
    columns = {fold(column.name) for ref in refs for column in ref.table.columns}
    for node in scope.walk(prune=lambda node: node is not scope and isinstance(node, exp.Select)):
        if _uses_all_columns(node, names - columns):
            raise NotSupportedError(
                "rowid cannot be used together with NATURAL JOIN, PIVOT, a column pattern or a whole-row "
                "reference",
                hint="List the columns explicitly, or read rowid in a separate subquery.",
            )
        if not isinstance(node, exp.Star) or isinstance(node.parent, exp.Count):
            continue
        qualifier = fold(node.parent.table) if isinstance(node.parent, exp.Column) else ""
        meant = [ref for ref in refs if qualifier in ("", fold(ref.name))]
        if meant and isinstance(scope, exp.Select):
            yield _exclude_edit(reader, node, meant)


def _uses_all_columns(node: exp.Expr, tables: set[str]) -> bool:
    """Return whether a node may use all columns of one of these tables without a star."""
    if isinstance(node, exp.Columns):
        return not node.this.is_star
    if isinstance(node, exp.Column):
        return not node.table and fold(node.name) in tables
    return isinstance(node, exp.Pivot) or (isinstance(node, exp.Join) and node.method.upper() == "NATURAL")


def _exclude_edit(reader: Reader, star: exp.Star, refs: Sequence[TableRef]) -> _Edit:
    """Return the text edit that adds the rowids of `refs` to a star's EXCLUDE list, creating it if needed."""
    listed = ", ".join(f"{quote_identifier(ref.name)}.rowid" for ref in refs)
    starts = [lexeme.start for lexeme in reader.lexemes]
    if not star.meta.get("start"):  # This is a FROM without SELECT.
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
