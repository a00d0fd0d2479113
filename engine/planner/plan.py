"""A plan consists of fragments, the SQL that merges them, and the reason for each choice.

A *fragment* is a relation: the part of a query that one node can answer alone, once per shard. The merge SQL is
ordinary SQL over fragments. An *exchange*, such as a shuffle or broadcast, delivers rows to a fragment's shards as
another relation. The plan does not say whether a fragment is inlined over attached files or streamed from another node.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from enum import StrEnum
from typing import TYPE_CHECKING

from ..catalog.objects import REFERENCE_SHARD, Table
from ..lazy import dataclass
from ..types import quote_identifier
from .estimates import Estimate
from .tier import Tier

if TYPE_CHECKING:
    from .table_filter import TableFilter


@dataclass(frozen=True, slots=True)
class TableRoute:
    """A `TableRoute` lists the shards of one table that a statement may touch, and why.

    - `name` is the table's name or alias in the statement, and `shards` are ascending table shard numbers.
    - `left_out` has (database shard, write count) for each shard pruned by statistics, valid until its next write.
    - `provisional` means that statistics may prune other shards soon, or for other parameter values.
    """

    table: Table
    name: str
    shards: tuple[int, ...]
    reason: str
    left_out: tuple[tuple[int, int], ...] = ()
    provisional: bool = False


@dataclass(frozen=True, slots=True)
class TableSlot:
    """This placeholder in a fragment's SQL stands for a table's name on a shard."""

    table: Table


class ExchangeKind(StrEnum):
    """These are the kinds of exchange."""

    BROADCAST = "broadcast"
    """All rows go to every shard of the consuming fragment."""
    REPARTITION = "repartition"
    """Each row is shuffled to the one shard that has its matching rows."""
    KEYS = "reduction"
    """The distinct join keys are broadcast, for a semi-join reduction of a larger relation."""
    GATHER = "gather"
    """All rows go to one shard."""
    MATERIALIZE = "materialization"
    """No rows move: each shard materializes its own rows for several fragments."""

    @property
    def copies(self) -> bool:
        """Return whether every destination gets every row."""
        return self in (ExchangeKind.BROADCAST, ExchangeKind.KEYS)


@dataclass(frozen=True, slots=True)
class PlannedExchange:
    """This exchange delivers the rows of `source` to another fragment before that runs.

    - `name` labels the relation in EXPLAIN, and `destinations` are the consuming fragment's shards.
    - `number_sql` is, for REPARTITION, an INTEGER expression that computes a source row's destination.
    - `rows` and `bytes` estimate the data that leaves the source, counting every copy sent.
    - `is_repeatable` means that every evaluation of the source gives the same rows.
    """

    name: str
    kind: ExchangeKind
    source: Fragment
    destinations: tuple[int, ...]
    number_sql: str | None
    reason: str
    rows: int
    bytes: int
    is_repeatable: bool = False

    def describe(self) -> str:
        """Return an EXPLAIN line with the exchange's source, destinations, size and reason."""
        what = ", ".join(dict.fromkeys(route.name for route in self.source.routes)) or self.source.name
        if self.kind is ExchangeKind.MATERIALIZE:
            return (
                f"{self.name}: {self.kind} of {what} on {_format_shards(self.destinations)} ({self.reason})"
            )
        where = {
            ExchangeKind.BROADCAST: "to each of",
            ExchangeKind.REPARTITION: "each row to one of",
            ExchangeKind.GATHER: "to",
            ExchangeKind.KEYS: "distinct join keys to each of",
        }[self.kind]
        return (
            f"{self.name}: {self.kind} of {what} from {_format_shards(self.source.shards)}, {where} "
            f"{_format_shards(self.destinations)}; about {self.rows} rows, {self.bytes} bytes ({self.reason})"
        )


def _format_shards(shards: Sequence[int]) -> str:
    """Format shard numbers as `shard 1` or `shards 1, 2`."""
    listed = ", ".join(map(str, shards))
    return f"shard {listed}" if len(shards) == 1 else f"shards {listed}"


@dataclass(frozen=True, slots=True)
class ExchangeSlot:
    """This placeholder in a fragment's SQL stands for an exchange's output."""

    move: PlannedExchange


@dataclass(frozen=True, slots=True)
class ShardNumberSlot:
    """This placeholder in a fragment's SQL stands for the number of the executing shard."""


Piece = str | TableSlot | ExchangeSlot | ShardNumberSlot
"""A fragment's SQL is a sequence of text and placeholders."""


@dataclass(frozen=True, slots=True)
class Fragment:
    """A `Fragment` is a relation that each of its shards can compute alone, once its exchanges are done.

    - `name` identifies it in the merge SQL and EXPLAIN, and `pieces` is its SQL with placeholders.
    - `shards` are the ascending shard numbers of its co-located tables, or (0,) for only reference tables.
    - `states` has (column, restoring template) for the aggregate states that can be sent as plain values.
    - `row_type` is set in bound plans, as a query with the same columns. `shards` are then database shards.
    - `rows` and `bytes` are estimated totals over all shards, for EXPLAIN.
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
        moved: Callable[[PlannedExchange], str] = lambda move: move.name,
        shard: int | None = None,
    ) -> str:
        """Render the SQL, naming tables with `name_of` and exchange outputs with `moved`."""
        parts: list[str] = []
        for piece in self.pieces:
            if isinstance(piece, TableSlot):
                parts.append(name_of(piece.table))
            elif isinstance(piece, ShardNumberSlot):
                parts.append("this_shard" if shard is None else str(shard))
            else:
                parts.append(piece if isinstance(piece, str) else moved(piece.move))
        return "".join(parts)

    def moves(self) -> tuple[PlannedExchange, ...]:
        """Return the distinct exchanges that this fragment reads, in text order."""
        found = {piece.move.name: piece.move for piece in self.pieces if isinstance(piece, ExchangeSlot)}
        return tuple(found.values())

    def collates(self) -> bool:
        """Return whether the SQL may give a column a collation, which streaming would lose."""
        return any(isinstance(piece, str) and "COLLATE" in piece.upper() for piece in self.pieces)

    def place(self, shard: int) -> int:
        """Translate a shard number within the fragment's tables to the database-wide one; −1 is the reference shard."""
        if self.row_type:
            return shard
        for table in (piece.table for piece in self.pieces if isinstance(piece, TableSlot)):
            if not table.is_reference:
                return table.placements[shard]
        return REFERENCE_SHARD


@dataclass(frozen=True, slots=True)
class FragmentSlot:
    """This placeholder in the merge SQL stands for a fragment. `alias` is added if the text has none."""

    fragment: Fragment
    alias: str | None = None


@dataclass(frozen=True, slots=True)
class Plan:
    """A `Plan` describes how to run one query, and is valid only for `catalog_version`.

    - `shard` is, for ROUTE, the database shard that runs the user's SQL (−1: any node's reference shard).
    - `merge` is the merge SQL for SPLIT and GATHER. It is empty for LOCAL and ROUTE, which run the SQL unchanged.
    - `names` overrides the result column names where the merge SQL would change them.
    - `reads_more` means that the merge SQL also uses other relations, such as views, which may read any table.
    - `estimate` is the query's estimated number of groups or rows, if the choice of plan depended on it.
    - `is_bound` means that the plan derives from DuckDB's bound plan, and embeds the parameter values.
    - `hints` tell EXPLAIN's reader how the query could transfer less data.
    - `copies` are fragments that each replace a distributed table that the merge SQL reads through its view.
    - `needs_statistics` stores exchanged rows in tables, because DuckDB needs distinct counts to order their joins.
    - `filters` are the filters of its table references.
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
    """This caches the SQL that each binding generates, since a cached plan runs many times."""
    estimate: Estimate | None = None
    is_bound: bool = False
    hints: tuple[str, ...] = ()
    copies: tuple[Fragment, ...] = ()
    needs_statistics: bool = False
    filters: tuple[TableFilter, ...] = ()

    @property
    def left_out(self) -> tuple[tuple[int, int], ...]:
        """Return (database shard, write count) for the pruned shards. Another write may invalidate the plan."""
        return tuple(pair for route in self.routes for pair in route.left_out)

    @property
    def provisional(self) -> bool:
        """Return whether the plan must not be cached, because pruning may differ soon or for other parameters."""
        return any(route.provisional for route in self.routes)

    @property
    def moved_bytes(self) -> int:
        """Return the estimated bytes transferred between shards."""
        return sum(exchange.bytes for exchange in self.moves())

    @property
    def estimated_bytes(self) -> int:
        """Return the estimated bytes transferred between shards and to the gateway."""
        return self.moved_bytes + sum(fragment.bytes or 0 for fragment in self.fragments())

    def fragments(self) -> tuple[Fragment, ...]:
        """Return the distinct per-shard queries whose rows the gateway merges, followed by those that copy tables."""
        found = {
            piece.fragment.name: piece.fragment for piece in self.merge if isinstance(piece, FragmentSlot)
        }
        return (*found.values(), *self.copies)

    def moves(self) -> list[PlannedExchange]:
        """Return all distinct exchanges, each after those that its source reads."""
        found: dict[str, PlannedExchange] = {}

        def visit(fragment: Fragment) -> None:
            for exchange in fragment.moves():
                if exchange.name not in found:
                    visit(exchange.source)
                    found[exchange.name] = exchange

        for fragment in self.fragments():
            visit(fragment)
        return list(found.values())

    def all_fragments(self) -> list[Fragment]:
        """Return the merge SQL's fragments, followed by the sources of all exchanges."""
        return [*self.fragments(), *(exchange.source for exchange in self.moves())]

    def places(self) -> set[int]:
        """Return the numbers of the database shards, or replication groups, that run any of the plan's fragments."""
        return {fragment.place(shard) for fragment in self.all_fragments() for shard in fragment.shards}

    def merge_sql(self, bind: Callable[[Fragment], str]) -> str:
        """Return the SQL that merges the shards' results at the gateway. The callback `bind` renders each fragment."""
        parts: list[str] = []
        for piece in self.merge:
            if isinstance(piece, str):
                parts.append(piece)
            else:
                parts.append(bind(piece.fragment))
                if piece.alias is not None:
                    parts.append(f" AS {quote_identifier(piece.alias)}")
        return "".join(parts)
