"""The third tier: the user's own text over relations that union every shard.

Each table's name in the text is replaced, in place, by a fragment that reads the shards the statement needs; nothing
else of the text changes. A text that could not be analysed runs over the gateway's views, which do the same for all
shards.
Promises: whatever DuckDB accepts is accepted.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from sqlglot import exp

from ..catalog.model import Table
from ..lazy import dataclass
from ..parser.lexer import Kind, significant
from ..types import quote_identifier
from .analysis import REF, Analysis, TableRef, receivers
from .filters import Portable, own_filters
from .parsing import DIALECT
from .plan import Fragment, FragmentSlot, Plan, TableRoute, TableSlot
from .tier import Tier


def table_fragment(
    name: str, route: TableRoute, mentioned: frozenset[str] | None, where: str = ""
) -> Fragment:
    """The fragment that reads a table: the shards that `route` says, the columns that the statement mentions.

    Measured on TPC-H, naming the columns saves DuckDB half of what planning a union of four shards costs.
    """
    # An empty set of shards still needs the table's columns: one shard is read, and the conditions let nothing through.
    shards = route.shards or (0,)
    columns = needed_columns(route.table, mentioned)
    return Fragment(
        name, (f"SELECT {columns} FROM ", TableSlot(route.table), where), shards, (route,), route.reason
    )


def needed_columns(table: Table, mentioned: frozenset[str] | None) -> str:
    """A select list of the columns of a table whose names are mentioned; all of them if `mentioned` is None."""
    if mentioned is None:
        return "*"
    needed = [column.name for column in table.columns if column.name.lower() in mentioned]
    if len(needed) == len(table.columns):
        return "*"
    # count(*) needs rows, but no column of them.
    return ", ".join(quote_identifier(name) for name in needed or [table.columns[0].name])


def mentioned_names(
    analysis: Analysis, is_harmless: Callable[[exp.Star], bool] | None = None
) -> frozenset[str] | None:
    """Every name in a statement, in lower case; None if it may mean columns that it does not name.

    It is the statement's words that count, not what they mean in it: a name too many costs a little, one too few would
    be wrong. is_harmless: whether a star uses no column of a table, if the caller knows better.
    """
    root = analysis.root
    if not isinstance(root, (exp.Select, exp.SetOperation, exp.Pivot, exp.Update, exp.Delete)):
        return None
    for node in root.find_all(exp.Star, exp.Pivot, exp.Join, exp.Anonymous, exp.Columns):
        if isinstance(node, exp.Star) and not (is_harmless or _means_no_column)(node):
            return None
        if isinstance(node, exp.Columns) or (isinstance(node, exp.Pivot) and not _names_its_columns(node)):
            return None
        if isinstance(node, exp.Join) and node.method.upper() == "NATURAL":
            return None
        if isinstance(node, exp.Anonymous) and str(node.this).upper() == "COLUMNS":
            return None
    if any(one.alias and isinstance(one.this, exp.Table) for one in root.find_all(exp.Subquery)):
        return None  # A join in parentheses, whose name may mean its whole row.
    names = {
        lexeme.identifier.lower()
        for lexeme in significant(analysis.text)
        if lexeme.kind in (Kind.WORD, Kind.QUOTED)
    }
    # The name of a table alone may mean its whole row.
    alone = {column.name.lower() for column in root.find_all(exp.Column) if not column.table}
    alone.update(receivers(root))
    whole = [ref.table for ref in analysis.refs if ref.name.lower() in alone]
    return frozenset(names).union(column.name.lower() for table in whole for column in table.columns)


def _names_its_columns(pivot: exp.Pivot) -> bool:
    """Whether a PIVOT has a GROUP BY or reads a subquery. Otherwise it groups by all other columns of its table."""
    source = pivot.this or pivot.parent
    return bool(pivot.args.get("group")) or (
        isinstance(source, exp.Subquery) and isinstance(source.this, exp.Select)
    )


def _means_no_column(star: exp.Star) -> bool:
    """Whether it only asks for rows, or for the columns of subqueries."""
    around = star.parent
    return asks_for_rows(star) or (
        isinstance(around, exp.Select)
        and not any(
            REF in table.meta and table.parent_select is around for table in around.find_all(exp.Table)
        )
    )


def asks_for_rows(star: exp.Star) -> bool:
    """Whether it is that of `count(*)` or `EXISTS (SELECT * FROM …)`."""
    around = star.parent
    if not isinstance(around, exp.Select):
        return isinstance(around, exp.Count)
    parts = {name for name, value in around.args.items() if value}
    is_plain = parts <= {"expressions", "from_", "joins", "where"} and not any(star.args.values())
    return is_plain and isinstance(around.parent, exp.Exists)


@dataclass(frozen=True, slots=True)
class Replacement:
    """A span of the statement's text, and what stands there in the merge SQL."""

    start: int
    end: int
    pieces: tuple[str | FragmentSlot, ...]


def gather(
    analysis: Analysis,
    routes: dict[TableRef, TableRoute],
    version: int,
    reason: str,
    pushed: Sequence[Replacement] = (),
    portable: Portable | None = None,
) -> Plan:
    """The plan that runs the text over fragments.

    pushed: subqueries that go under the shards as a whole. portable: given if the shards are to filter their rows.
    """
    replacements = list(pushed)
    mentioned = mentioned_names(analysis)
    refs = sorted(analysis.refs, key=lambda ref: ref.start)
    number = len(pushed)
    shields = _needs_shields(analysis)
    for ref in refs:
        if any(span.start <= ref.start < span.end for span in pushed):
            continue
        number += 1
        name = f"fragment_{number}"
        start, opening = _opening(analysis.text, ref)
        if opening:  # It means all columns and rows.
            fragment = table_fragment(name, routes[ref], None)
        else:
            where = _where(analysis, ref, portable) if portable else ""
            fragment = table_fragment(name, routes[ref], mentioned, where)
        alias = None if ref.has_alias else ref.node.name
        pieces = _shielded(fragment, alias) if shields else (FragmentSlot(fragment, alias),)
        replacements.append(Replacement(start, ref.end, (opening, *pieces)))
    merge: list[str | FragmentSlot] = []
    position = 0
    for replacement in sorted(replacements, key=lambda one: one.start):
        merge += [analysis.text[position : replacement.start], *replacement.pieces]
        position = replacement.end
    merge.append(analysis.text[position:])
    tier = Tier.SPLIT if pushed else Tier.GATHER
    return Plan(tier, reason, tuple(routes[ref] for ref in refs), version, merge=tuple(merge))


def _where(analysis: Analysis, ref: TableRef, portable: Portable) -> str:
    """Return the alias of a table and a WHERE clause with the conditions that concern it alone."""
    filters = " AND ".join(f"({one.sql(dialect=DIALECT)})" for one in own_filters(analysis, ref, portable))
    return f" AS {quote_identifier(ref.name)} WHERE {filters}" if filters else ""


def _opening(text: str, ref: TableRef) -> tuple[int, str]:
    """Where a replacement begins, and its first words: behind SUMMARIZE and TABLE stands a name or a query."""
    before = next((lexeme for lexeme in reversed(significant(text)) if lexeme.end <= ref.start), None)
    if before is None or before.upper not in ("SUMMARIZE", "TABLE"):
        return ref.start, ""
    return (ref.start if before.upper == "SUMMARIZE" else before.start), "FROM "


def _needs_shields(analysis: Analysis) -> bool:
    """Whether the first rows of a FULL JOIN may be asked for.

    DuckDB 2.0.0 pushes what it learns of these into the scans below the join. A row that is left out there shows up as
    an unmatched row of the other side: a wrong answer, seldom with one table, often with several shards.
    """
    joins = analysis.root.find_all(exp.Join)
    is_full = any(join.side.upper() == "FULL" for join in joins)
    return is_full and analysis.root.find(exp.Limit, exp.Fetch) is not None


def _shielded(fragment: Fragment, alias: str | None) -> tuple[str | FragmentSlot, ...]:
    """A fragment into whose scans nothing is pushed."""
    named = "" if alias is None else f" AS {quote_identifier(alias)}"
    return "(WITH shielded AS MATERIALIZED ", FragmentSlot(fragment), f" FROM shielded){named}"


def over_views(text: str, version: int, reason: str) -> Plan:
    """The plan that runs the text unchanged over the gateway's views."""
    return Plan(Tier.GATHER, reason, (), version, merge=(text,))
