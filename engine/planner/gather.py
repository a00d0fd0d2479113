"""The gather tier runs the user's SQL over unions of the shards.

Each table name is replaced in place by a fragment that reads the required shards; the rest of the text is unchanged.
SQL that cannot be analyzed runs over the gateway's views, which union all shards. Every query that DuckDB accepts
works.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from sqlglot import exp

from ..catalog.objects import Table
from ..lazy import dataclass
from ..parser.lexer import Kind, significant
from ..types import fold, quote_identifier
from .analysis import REF, Analysis, TableRef, receivers
from .filters import Portable, pushable_filters
from .plan import Fragment, FragmentSlot, Plan, TableRoute, TableSlot
from .sqlglot_parser import DIALECT
from .tier import Tier


def table_fragment(
    name: str, route: TableRoute, mentioned: frozenset[str] | None, where: str = ""
) -> Fragment:
    """Return a fragment that reads a table's mentioned columns from the shards in `route`.

    On TPC-H, listing the columns halves DuckDB's time to plan a union of four shards.
    """
    # Even an empty route needs the table's columns, so read one shard, whose rows all fail the conditions.
    shards = route.shards or (0,)
    columns = needed_columns(route.table, mentioned)
    return Fragment(
        name, (f"SELECT {columns} FROM ", TableSlot(route.table), where), shards, (route,), route.reason
    )


def needed_columns(table: Table, mentioned: frozenset[str] | None) -> str:
    """Return a select list of a table's mentioned columns, or of all columns if `mentioned` is None."""
    if mentioned is None:
        return "*"
    needed = [column.name for column in table.columns if fold(column.name) in mentioned]
    if len(needed) == len(table.columns):
        return "*"
    # count(*) needs rows but mentions no column.
    return ", ".join(quote_identifier(name) for name in needed or [table.columns[0].name])


def mentioned_names(
    analysis: Analysis, is_harmless: Callable[[exp.Star], bool] | None = None
) -> frozenset[str] | None:
    """Return every lowercase name in a statement, or None if it may use columns without naming them.

    All words count, whatever their role: an extra name is cheap, whereas a missing one would be wrong. `is_harmless`
    overrides the test for whether a star uses no table column.
    """
    root = analysis.root
    if not isinstance(root, (exp.Select, exp.SetOperation, exp.Pivot, exp.Update, exp.Delete)):
        return None
    for node in root.find_all(exp.Star, exp.Pivot, exp.Join, exp.Anonymous, exp.Columns):
        if isinstance(node, exp.Star) and not (is_harmless or _needs_no_table_columns)(node):
            return None
        if isinstance(node, exp.Columns) or (isinstance(node, exp.Pivot) and not _names_its_columns(node)):
            return None
        if isinstance(node, exp.Join) and node.method.upper() == "NATURAL":
            return None
        if isinstance(node, exp.Anonymous) and str(node.this).upper() == "COLUMNS":
            return None
    if any(
        subquery.alias and isinstance(subquery.this, exp.Table) for subquery in root.find_all(exp.Subquery)
    ):
        return None  # The alias of a parenthesized join may refer to its whole row.
    names = {
        fold(lexeme.identifier)
        for lexeme in significant(analysis.text)
        if lexeme.kind in (Kind.WORD, Kind.QUOTED)
    }
    # A bare table name may refer to its whole row.
    alone = {fold(column.name) for column in root.find_all(exp.Column) if not column.table}
    alone.update(receivers(root))
    whole = [ref.table for ref in analysis.refs if fold(ref.name) in alone]
    return frozenset(names).union(fold(column.name) for table in whole for column in table.columns)


def _names_its_columns(pivot: exp.Pivot) -> bool:
    """Return whether a PIVOT has GROUP BY or reads a subquery. Otherwise it groups by all other table columns."""
    source = pivot.this or pivot.parent
    return bool(pivot.args.get("group")) or (
        isinstance(source, exp.Subquery) and isinstance(source.this, exp.Select)
    )


def _needs_no_table_columns(star: exp.Star) -> bool:
    """Return whether a star needs no columns, or only those of subqueries."""
    around = star.parent
    return star_needs_no_columns(star) or (
        isinstance(around, exp.Select)
        and not any(
            REF in table.meta and table.parent_select is around for table in around.find_all(exp.Table)
        )
    )


def star_needs_no_columns(star: exp.Star) -> bool:
    """Return whether a star is in `count(*)` or `EXISTS (SELECT * FROM …)`, and so needs no columns."""
    around = star.parent
    if not isinstance(around, exp.Select):
        return isinstance(around, exp.Count)
    parts = {name for name, value in around.args.items() if value}
    is_plain = parts <= {"expressions", "from_", "joins", "where"} and not any(star.args.values())
    return is_plain and isinstance(around.parent, exp.Exists)


@dataclass(frozen=True, slots=True)
class Replacement:
    """A `Replacement` gives the merge SQL for one span of the statement's text."""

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
    """Return a plan that runs the query at the gateway, with each table replaced by a scan of its relevant shards.

    `pushed` are subqueries that are pushed down whole. The callback `portable` enables filter pushdown to the shards.
    """
    replacements = list(pushed)
    mentioned = mentioned_names(analysis)
    refs = sorted(analysis.refs, key=lambda ref: ref.start)
    number = len(pushed)
    needs_fences = _needs_optimization_fences(analysis)
    for ref in refs:
        if any(span.start <= ref.start < span.end for span in pushed):
            continue
        number += 1
        name = f"fragment_{number}"
        start, opening = _replacement_start(analysis.text, ref)
        if opening:  # SUMMARIZE and TABLE use all columns and rows.
            fragment = table_fragment(name, routes[ref], None)
        else:
            where = _where(analysis, ref, portable) if portable else ""
            fragment = table_fragment(name, routes[ref], mentioned, where)
        alias = None if ref.has_alias else ref.node.name
        pieces = (
            _with_optimization_fence(fragment, alias) if needs_fences else (FragmentSlot(fragment, alias),)
        )
        replacements.append(Replacement(start, ref.end, (opening, *pieces)))
    merge: list[str | FragmentSlot] = []
    position = 0
    for replacement in sorted(replacements, key=lambda item: item.start):
        merge += [analysis.text[position : replacement.start], *replacement.pieces]
        position = replacement.end
    merge.append(analysis.text[position:])
    tier = Tier.SPLIT if pushed else Tier.GATHER
    return Plan(tier, reason, tuple(routes[ref] for ref in refs), version, merge=tuple(merge))


def _where(analysis: Analysis, ref: TableRef, portable: Portable) -> str:
    """Return ` AS alias WHERE …` with the filters that concern one table alone, or "" if there are none."""
    filters = " AND ".join(
        f"({condition.sql(dialect=DIALECT)})" for condition in pushable_filters(analysis, ref, portable)
    )
    return f" AS {quote_identifier(ref.name)} WHERE {filters}" if filters else ""


def _replacement_start(text: str, ref: TableRef) -> tuple[int, str]:
    """Return the offset at which a subquery replaces a table name, and the prefix that it needs: "FROM " or "".

    SUMMARIZE and TABLE need the prefix, since they take only a name or a whole query. TABLE is itself replaced.
    """
    before = next((lexeme for lexeme in reversed(significant(text)) if lexeme.end <= ref.start), None)
    if before is None or before.upper not in ("SUMMARIZE", "TABLE"):
        return ref.start, ""
    return (ref.start if before.upper == "SUMMARIZE" else before.start), "FROM "


def _needs_optimization_fences(analysis: Analysis) -> bool:
    """Return whether a query combines FULL JOIN with LIMIT or FETCH, and so needs optimization fences.

    DuckDB 2.0.0 pushes top-N filters into the scans below the join. A row dropped there leaves its partner on the other
    side unmatched. This wrong result is rare with one table, but common with several shards.
    """
    joins = analysis.root.find_all(exp.Join)
    is_full = any(join.side.upper() == "FULL" for join in joins)
    return is_full and analysis.root.find(exp.Limit, exp.Fetch) is not None


def _with_optimization_fence(fragment: Fragment, alias: str | None) -> tuple[str | FragmentSlot, ...]:
    """Wrap a fragment in a materialized CTE, which blocks pushdown into its scans."""
    named = "" if alias is None else f" AS {quote_identifier(alias)}"
    return "(WITH shielded AS MATERIALIZED ", FragmentSlot(fragment), f" FROM shielded){named}"


def over_views(text: str, version: int, reason: str) -> Plan:
    """Return the plan that runs a query unchanged at the gateway, over views that union each table's shards."""
    return Plan(Tier.GATHER, reason, (), version, merge=(text,))
