"""Plans as values: fragments, the SQL that merges them, and the reason for every choice.

A *fragment* is a relation: the part of a query that one node can answer alone, once per shard. The merge SQL is
ordinary SQL over fragments. A *move* brings rows of other shards to the shards of a fragment, which then reads them as
one more relation. How a fragment binds, inlined over attached files or streamed from another node, is not in the plan.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from enum import StrEnum
from typing import TYPE_CHECKING

from ..catalog.model import REFERENCE_SHARD, Table
from ..lazy import dataclass
from ..types import quote_identifier
from .estimates import Estimate
from .tier import Tier

if TYPE_CHECKING:
    from .table_filter import TableFilter


@dataclass(frozen=True, slots=True)
class TableRoute:
    """The shards of one table that a statement can touch, and why.

    shards: numbers of the table's own shards, ascending. name: as the statement calls the table. left_out: (shard of
    the database, number of changes) for each shard that its statistics rule out; they do until it is changed again.
    provisional: statistics may rule out others in a moment, or for other values of parameters.
    """

    table: Table
    name: str
    shards: tuple[int, ...]
    reason: str
    left_out: tuple[tuple[int, int], ...] = ()
    provisional: bool = False


@dataclass(frozen=True, slots=True)
class TableSlot:
    """A place in a fragment's SQL where the name of a table's shard goes."""

    table: Table


class MoveKind(StrEnum):
    """What of a relation is moved, and where to."""

    BROADCAST = "broadcast"
    """All rows, to every shard of the fragment that reads them."""
    REPARTITION = "repartition"
    """Each row to the one shard where its partners are."""
    KEYS = "reduction"
    """The distinct join keys, so that a larger relation leaves behind the rows that have no partner."""
    GATHER = "gather"
    """All rows, to one shard."""
    MATERIALIZE = "materialization"
    """None: each shard keeps its own rows for several fragments."""

    @property
    def copies(self) -> bool:
        """Whether every destination gets every row."""
        return self in (MoveKind.BROADCAST, MoveKind.KEYS)


@dataclass(frozen=True, slots=True)
class Move:
    """Rows that are brought to the shards of another fragment before it runs.

    name: as EXPLAIN calls the moved relation. source: the fragment whose rows move. destinations: shards of the
    fragment that reads them. number_sql: for REPARTITION, an INTEGER expression over columns of the source, which is
    the destination of a row. rows, bytes: estimated, of the rows that leave the source, each counted as often as it is
    sent. is_repeatable: every evaluation of the source gives the same rows.
    """

    name: str
    kind: MoveKind
    source: Fragment
    destinations: tuple[int, ...]
    number_sql: str | None
    reason: str
    rows: int
    bytes: int
    is_repeatable: bool = False

    def describe(self) -> str:
        """What moves, from where to where, how much, and why: one line for EXPLAIN."""
        what = ", ".join(dict.fromkeys(route.name for route in self.source.routes)) or self.source.name
        if self.kind is MoveKind.MATERIALIZE:
            return f"{self.name}: {self.kind} of {what} on {_numbers(self.destinations)} ({self.reason})"
        where = {
            MoveKind.BROADCAST: "to each of",
            MoveKind.REPARTITION: "each row to one of",
            MoveKind.GATHER: "to",
            MoveKind.KEYS: "distinct join keys to each of",
        }[self.kind]
        return (
            f"{self.name}: {self.kind} of {what} from {_numbers(self.source.shards)}, {where} "
            f"{_numbers(self.destinations)}; about {self.rows} rows, {self.bytes} bytes ({self.reason})"
        )


def _numbers(shards: Sequence[int]) -> str:
    listed = ", ".join(map(str, shards))
    return f"shard {listed}" if len(shards) == 1 else f"shards {listed}"


@dataclass(frozen=True, slots=True)
class MoveSlot:
    """A place in a fragment's SQL where a moved relation goes."""

    move: Move


@dataclass(frozen=True, slots=True)
class PlaceSlot:
    """A place in a fragment's SQL where the number of the shard goes that runs it."""


Piece = str | TableSlot | MoveSlot | PlaceSlot
"""A part of a fragment's SQL."""


@dataclass(frozen=True, slots=True)
class Fragment:
    """A relation that each of its shards can answer alone, once the moves in it are done.

    name: as the merge SQL and EXPLAIN call it. pieces: SQL text with slots for tables and for moved relations. shards:
    shard numbers of the tables in it (they are co-located), ascending; (0,) if it reads reference tables only.
    states: of its
    columns, those that are states of aggregates and could travel as plain values: the column, and a template that makes
    the state of the value again.

    The fragments of a bound plan have a row_type, which is a query with their columns, and their shards are those of
    the database. rows, bytes: estimated, of all shards together, for EXPLAIN.
    """

    name: str
    pieces: tuple[Piece, ...]
    shards: tuple[int, ...]
    routes: tuple[TableRoute, ...]
    reason: str
    states: tuple[tuple[str, str], ...] = ()
    row_type: str = ""
    rows: int | None = None
    bytes: int | None = None

    def sql(
        self,
        name_of: Callable[[Table], str],
        moved: Callable[[Move], str] = lambda move: move.name,
        shard: int | None = None,
    ) -> str:
        """Its text with every table's name as `name_of` gives it, and every moved relation's as `moved` does."""
        parts: list[str] = []
        for piece in self.pieces:
            if isinstance(piece, TableSlot):
                parts.append(name_of(piece.table))
            elif isinstance(piece, PlaceSlot):
                parts.append("this_shard" if shard is None else str(shard))
            else:
                parts.append(piece if isinstance(piece, str) else moved(piece.move))
        return "".join(parts)

    def moves(self) -> tuple[Move, ...]:
        """The moves that this fragment reads, in the order of its text, each once."""
        found = {piece.move.name: piece.move for piece in self.pieces if isinstance(piece, MoveSlot)}
        return tuple(found.values())

    def collates(self) -> bool:
        """Whether its text may give a column a collation, which no stream brings along."""
        return any(isinstance(piece, str) and "COLLATE" in piece.upper() for piece in self.pieces)

    def place(self, shard: int) -> int:
        """The number of the database's shard that runs the fragment's shard of this number; −1: reference."""
        if self.row_type:
            return shard
        for table in (piece.table for piece in self.pieces if isinstance(piece, TableSlot)):
            if not table.is_reference:
                return table.placements[shard]
        return REFERENCE_SHARD


@dataclass(frozen=True, slots=True)
class FragmentSlot:
    """A place in the merge SQL where a fragment goes. alias: the name to give it there, if the text gives none."""

    fragment: Fragment
    alias: str | None = None


@dataclass(frozen=True, slots=True)
class Plan:
    """How to run one query.

    shard: for ROUTE, the database's shard that gets the user's own text (−1: any node's reference shard).
    merge: for SPLIT and GATHER, the merge SQL with slots. Empty for LOCAL and ROUTE, which run the text as it is.
    catalog_version: the plan is good only for this version of the catalog. names: what the result columns must be
    called, where the merge SQL would call them otherwise. reads_more: whether the merge SQL names more relations than
    its fragments, such as views, which may read any table. estimate: of the groups or rows of the whole query, if the
    plan was chosen by it. is_bound: it was made of DuckDB's bound plan, and has the values of the parameters in it.
    hints: how the query could move less, for EXPLAIN. copies: fragments that each take the place of one distributed
    table, for merge SQL that reads it through its view. needs_statistics: DuckDB must know the distinct values of the
    rows that move to order their joins, so they are stored in tables. filters: those of its table references.
    """

    tier: Tier
    reason: str
    routes: tuple[TableRoute, ...]
    catalog_version: int
    shard: int | None = None
    merge: tuple[str | FragmentSlot, ...] = ()
    names: tuple[str, ...] | None = None
    reads_more: bool = False
    bound: dict[str, str] = field(default_factory=dict, init=False, repr=False, compare=False)
    """By binding, the one query that it has made of this plan: a plan that is kept is run many times."""
    estimate: Estimate | None = None
    is_bound: bool = False
    hints: tuple[str, ...] = ()
    copies: tuple[Fragment, ...] = ()
    needs_statistics: bool = False
    filters: tuple[TableFilter, ...] = ()

    @property
    def left_out(self) -> tuple[tuple[int, int], ...]:
        """(shard of the database, number of changes) of the shards left out: with one more change it may be wrong."""
        return tuple(pair for route in self.routes for pair in route.left_out)

    @property
    def provisional(self) -> bool:
        """Whether it is not to be kept: in a moment, or for other parameters, other shards may be left out."""
        return any(route.provisional for route in self.routes)

    @property
    def moved_bytes(self) -> int:
        """About how many go from shard to shard."""
        return sum(move.bytes for move in self.moves())

    @property
    def estimated_bytes(self) -> int:
        """The same, with those that go to the gateway."""
        return self.moved_bytes + sum(fragment.bytes or 0 for fragment in self.fragments())

    def fragments(self) -> tuple[Fragment, ...]:
        """The fragments in the order in which the merge SQL names them, each once, and then the copies."""
        found = {
            piece.fragment.name: piece.fragment for piece in self.merge if isinstance(piece, FragmentSlot)
        }
        return (*found.values(), *self.copies)

    def moves(self) -> list[Move]:
        """All of them, each once, and behind the moves that its source reads."""
        found: dict[str, Move] = {}

        def visit(fragment: Fragment) -> None:
            for move in fragment.moves():
                if move.name not in found:
                    visit(move.source)
                    found[move.name] = move

        for fragment in self.fragments():
            visit(fragment)
        return list(found.values())

    def all_fragments(self) -> list[Fragment]:
        """The fragments of the merge, and behind them those whose rows are moved."""
        return [*self.fragments(), *(move.source for move in self.moves())]

    def places(self) -> set[int]:
        """Return the shards of the database, or the groups, that run any of its fragments."""
        return {fragment.place(shard) for fragment in self.all_fragments() for shard in fragment.shards}

    def merge_sql(self, bind: Callable[[Fragment], str]) -> str:
        """The merge SQL with every fragment as `bind` gives it."""
        parts: list[str] = []
        for piece in self.merge:
            if isinstance(piece, str):
                parts.append(piece)
            else:
                parts.append(bind(piece.fragment))
                if piece.alias is not None:
                    parts.append(f" AS {quote_identifier(piece.alias)}")
        return "".join(parts)
