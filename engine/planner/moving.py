"""How the rows of a table leave their shards when they must, and what that costs.

Whatever moves, moves as little as can be told: the columns that the statement mentions, the rows that its conditions on
this table leave and, where that pays, only the rows that have a partner: the distinct join keys of the other side go to
the shards first (*reduction*), unless each shard has those that it needs.
Promises: what is left behind can change no answer. Estimates decide only among plans that are all right.
Leaves to others: which tables move where (`placing.py`), moving them (`executor/queries/streamed_binding.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import StrEnum
from math import ceil, prod

from sqlglot import exp

from ..catalog.model import Table
from ..lazy import dataclass
from ..types import Column, quote_identifier
from .analysis import TableRef
from .colocation import keys_meet
from .conditions import Link, correlations
from .estimates import Counted, Estimate
from .filters import Portable, own_filters, selectivity
from .gather import mentioned_names, needed_columns
from .parsing import DIALECT
from .plan import Fragment, Move, MoveKind, MoveSlot, Piece, TableSlot
from .query import Query
from .statistics import Statistics


class JoinStrategy(StrEnum):
    """What may be done about tables whose partners are on other shards."""

    GATHER = "gather"
    """All rows come to the gateway."""
    BROADCAST = "broadcast"
    """All rows of one side go to every shard of the other."""
    REPARTITION = "repartition"
    """Each row of one side, or of both, goes to the one shard where its partners are."""
    REDUCTION = "reduction"
    """The keys of one side go to the other, which leaves behind the rows without a partner."""


@dataclass(frozen=True, slots=True)
class Moving:
    """What is known when rows cost something to move.

    stays: whether the rows of a table must not move, because moving would change what they mean. allowed: the
    strategies that may be chosen. The cheapest is; but without GATHER, whatever else is possible comes before it. That
    is for tests.
    """

    statistics: Statistics
    stays: Callable[[Table], bool]
    allowed: frozenset[JoinStrategy] = frozenset(JoinStrategy)


@dataclass(frozen=True, slots=True)
class Leaving:
    """Rows of one reference that leave their shards: the fragment that gives them, and how much that is.

    rows, bytes: estimated, sent once. before: bytes that must be moved first, for reductions.
    """

    fragment: Fragment
    rows: int
    bytes: int
    before: int = 0


def dearer_than_gathering(
    moving: Moving, moved: int, gathered: int, rows: int, columns: Sequence[Column]
) -> str | None:
    """Why a block is not pushed, if moving and answering costs more than bringing its tables to the gateway.

    moved, gathered: bytes. rows: about how many the shards answer with, all together; columns: of the answer.
    """
    if JoinStrategy.GATHER not in moving.allowed:
        return None
    answer = rows * sum(width(column.type) for column in columns)
    if moved + answer <= gathered:
        return None
    return (
        f"moving about {moved} bytes and returning {answer} bytes costs more than gathering {gathered} bytes"
    )


_WIDTHS = (
    (re.compile(r"BOOLEAN|U?TINYINT"), 1),
    (re.compile(r"U?SMALLINT"), 2),
    (re.compile(r"U?INTEGER|DATE|FLOAT"), 4),
    (re.compile(r"U?HUGEINT|UUID|INTERVAL|DECIMAL\((?:19|[23]\d).*"), 16),
    (re.compile(r"U?BIGINT|DOUBLE|DECIMAL.*|TIME.*"), 8),
    (re.compile(r".*(?:\[\d*\]|MAP\(.*|STRUCT\(.*)"), 48),
)
_TEXT_BYTES = 20


def width(kind: str) -> int:
    """About how many bytes a value of this type takes when it moves."""
    return next((size for pattern, size in _WIDTHS if pattern.fullmatch(kind)), _TEXT_BYTES)


class Leavings:
    """How each reference of one statement would leave its shards. Asked once for each, and remembered.

    portable: as in `own_filters`.
    """

    def __init__(self, query: Query, moving: Moving, portable: Portable | None = None) -> None:
        self.analysis = query.analysis
        self.conditions = query.conditions
        self.routes = query.routes
        self.moving = moving
        self._links = [*filter(same_values, [*self.conditions.links, *correlations(self.analysis)])]
        self._mentioned = mentioned_names(self.analysis)
        self._filters = {ref: own_filters(self.analysis, ref, portable) for ref in self.analysis.refs}

    def rows(self, ref: TableRef) -> float:
        """About how many rows of a reference its own conditions leave."""
        return self._estimate(ref).rows

    def shards(self, ref: TableRef) -> tuple[int, ...]:
        """The shards that are read; one at least, for the columns."""
        return self.routes[ref].shards or (0,)

    def leaving(self, ref: TableRef, name: str, copies: int) -> Leaving:
        """The rows of `ref` as they leave. name: of the fragment. copies: how often each row is sent."""
        plain = self._plain(ref, name)
        if JoinStrategy.REDUCTION not in self.moving.allowed:
            return plain
        forced = JoinStrategy.GATHER not in self.moving.allowed
        best, best_cost = plain, plain.bytes * copies
        for link in self._reducing(ref):
            reduced = self._reduced(plain, link)
            cost = reduced.before + reduced.bytes * copies
            if cost < best_cost or (forced and best is plain):
                best, best_cost = reduced, cost
        return best

    def gathered(self, ref: TableRef, name: str) -> Fragment:
        """The fragment of this name that brings the rows of a reference to the gateway."""
        return (self._plain(ref, name) if ref.table.is_reference else self.leaving(ref, name, 1)).fragment

    def gathered_bytes(self, refs: Sequence[TableRef]) -> int:
        """About how many bytes move if all these references come to the gateway."""
        leaving = [self.leaving(ref, "", 1) for ref in refs]
        return sum(each.bytes + each.before for each in leaving)

    def _estimate(self, ref: TableRef, select: str = "") -> Estimate:
        """Of the rows that its own conditions leave. select: what is taken of them, if that makes them fewer."""
        share = prod(map(selectivity, self._filters[ref]))
        question = f"{select}FROM {'.'.join(ref.table.key)} WHERE {self._where(ref)}"
        estimates, guess = self.moving.statistics.estimates, self._all_rows(ref) * share
        return estimates.of(question, f"rows of {ref.name}", Counted.STREAM, guess)

    def _all_rows(self, ref: TableRef) -> int:
        return sum(self.moving.statistics.rows(ref.table, shard) for shard in self.shards(ref))

    def _plain(self, ref: TableRef, name: str) -> Leaving:
        """Without a reduction."""
        columns = needed_columns(ref.table, self._mentioned)
        where = self._where(ref)
        is_distinct = _is_asked_for_keys(ref, columns)
        pieces = (
            f"SELECT {'DISTINCT ' if is_distinct else ''}{columns} FROM ",
            TableSlot(ref.table),
            f" AS {quote_identifier(ref.name)}" + (f" WHERE {where}" if where else ""),
        )
        route = self.routes[ref]
        estimate = self._estimate(ref, f"SELECT DISTINCT {columns} " if is_distinct else "")
        fragment = Fragment(name, pieces, self.shards(ref), (route,), route.reason, estimate=estimate)
        rows = estimate.rows
        whole = sum(self.moving.statistics.bytes(ref.table, shard) for shard in self.shards(ref))
        taken = whole * _share_of_width(ref, columns) * rows / max(1, self._all_rows(ref))
        return Leaving(fragment, ceil(rows), ceil(taken))

    def _where(self, ref: TableRef) -> str:
        return " AND ".join(f"({condition.sql(dialect=DIALECT)})" for condition in self._filters[ref])

    def _reducing(self, ref: TableRef) -> list[Link]:
        """The links whose sources' keys tell which rows of `ref` matter, directly or by way of other references."""
        if ref.table.is_reference:
            return []
        found = [link for link in self._links if link.target is ref]
        for known in found:  # It grows.
            for link in self._links:
                goes_on = link.target is known.source and _is_same(link.target_column, known.source_column)
                is_new = link.source is not ref and not any(
                    one.source is link.source and _is_same(one.target_column, known.target_column)
                    for one in found
                )
                if goes_on and is_new:
                    text = f"{link.text} and {known.text}"
                    found.append(Link(link.source, link.source_column, ref, known.target_column, text))
        return found

    def _reduced(self, plain: Leaving, link: Link) -> Leaving:
        """`plain` without the rows that have no partner by this link."""
        source, target = link.source, link.target
        keys, rows = self._keys(link)
        share = self._share_with_partner(link, rows)
        before = 0
        if not source.table.is_reference and not keys_meet(link):
            sent = ceil(rows) * len(self.shards(target))
            before = sent * width(type_of(source, link.source_column))
            name, route = plain.fragment.name, self.routes[source]
            move = Move(
                f"keys_for_{name}",
                MoveKind.KEYS,
                Fragment(f"keys_of_{name}", keys, self.shards(source), (route,), route.reason),
                self.shards(target),
                None,
                f"{link.text} keeps about {share:.0%} of {target.name}",
                sent,
                before,
            )
            keys = ("SELECT k FROM ", MoveSlot(move))
        pieces = (*plain.fragment.pieces, *_among(link, keys, is_first=not self._filters[target]))
        parts = self._estimate(target), self._estimate(source)
        question = f"{parts[0].question} AND {link.text} {parts[1].question}"
        what = f"rows of {target.name} with a match in {source.name}"
        estimate = self.moving.statistics.estimates.of(
            question, what, Counted.STREAM, plain.rows * share, parts
        )
        fragment = replace(plain.fragment, pieces=pieces, estimate=estimate)
        size = plain.bytes * estimate.rows / max(1, plain.rows)
        return Leaving(fragment, ceil(estimate.rows), ceil(size), before)

    def _keys(self, link: Link) -> tuple[tuple[Piece, ...], float]:
        """The query of the keys that a link's source has, and about how many of its rows give them."""
        source = link.source
        alias, where, rows = quote_identifier(source.name), self._where(source), self.rows(source)
        query: tuple[Piece, ...] = (
            f"SELECT DISTINCT {alias}.{quote_identifier(link.source_column)} AS k FROM ",
            TableSlot(source.table),
            f" AS {alias}" + (f" WHERE {where}" if where else ""),
        )
        for first in self._reducing(source):
            if first.source.table.is_reference and self._filters[first.source]:  # Every shard has it.
                keys, left = self._keys(first)
                query += _among(first, keys, is_first=not where)
                return query, rows * self._share_with_partner(first, left)
        return query, rows

    def _share_with_partner(self, link: Link, kept: float) -> float:
        """About which share of the target's rows finds its key among so many rows of the source."""
        if _is_primary_key(link.target, link.target_column):
            return min(1.0, kept / max(1, self._all_rows(link.target)))
        return min(1.0, kept / max(1, self._all_rows(link.source)))


def _is_asked_for_keys(ref: TableRef, columns: str) -> bool:
    """Whether all that counts of a reference is which integers one of its columns has, where these may repeat."""
    join, scope = ref.node.parent, ref.scope
    is_joined = isinstance(join, exp.Join) and join.this is ref.node and join.kind.upper() in ("SEMI", "ANTI")
    parts = {name for name, part in scope.args.items() if part}
    is_looked_for = isinstance(scope.parent, exp.Exists) and parts <= {"expressions", "from_", "where"}
    return (is_joined or is_looked_for) and any(
        quote_identifier(column.name) == columns
        and column.type in INTEGERS
        and not _is_primary_key(ref, column.name)
        for column in ref.table.columns
    )


def _among(link: Link, keys: Sequence[Piece], *, is_first: bool) -> tuple[Piece, ...]:
    """One more condition on the target of a link: its key is among these. is_first: there is no WHERE yet."""
    column = f"{quote_identifier(link.target.name)}.{quote_identifier(link.target_column)}"
    return f" {'WHERE' if is_first else 'AND'} {column} IN (", *keys, ")"


def _is_same(column: str, other: str) -> bool:
    return column.lower() == other.lower()


INTEGERS = frozenset(
    f"{sign}{kind}" for sign in ("", "U") for kind in ("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT")
)


def same_values(link: Link) -> bool:
    """Whether both columns of a link exist, with types whose values are equal only if they are the same."""
    kinds = {type_of(link.source, link.source_column), type_of(link.target, link.target_column)}
    return "" not in kinds and (len(kinds) == 1 or kinds <= INTEGERS)


def type_of(ref: TableRef, column: str) -> str:
    """The DuckDB type of a column of a reference; empty if it has none of this name."""
    return next((known.type for known in ref.table.columns if known.name.lower() == column.lower()), "")


def _is_primary_key(ref: TableRef, column: str) -> bool:
    return [name.lower() for name in ref.table.primary_key] == [column.lower()]


def _share_of_width(ref: TableRef, columns: str) -> float:
    """Which share of a row's bytes a select list of columns takes."""
    widths = {quote_identifier(column.name): width(column.type) for column in ref.table.columns}
    listed = widths if columns == "*" else columns.split(", ")
    return sum(widths.get(name, 0) for name in listed) / sum(widths.values())
