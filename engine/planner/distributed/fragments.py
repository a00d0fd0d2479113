"""A distributed operator tree is split into the fragments and exchanges of a `Plan`."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from math import ceil

from ...types import quote_identifier
from ..plan import (
    ExchangeKind,
    ExchangeSlot,
    Fragment,
    FragmentSlot,
    Piece,
    Plan,
    PlannedExchange,
    ShardNumberSlot,
    TableRoute,
    TableSlot,
)
from ..tier import Tier
from .cardinality import Estimator
from .description import hint, steps
from .environment import Environment
from .expressions import Column, Trait, sql_of, typed_null
from .operators import (
    Aggregate,
    Clause,
    Exchange,
    Extend,
    Filter,
    Join,
    Node,
    Query,
    Reference,
    Scan,
    Site,
    Source,
)
from .placement import COORDINATOR, THIS_LOCATION
from .pruning import in_order
from .writer import NO_COLUMN, Writer

Locations = tuple[int, ...]
Consumer = Exchange | str | None
"""A fragment is identified by its consumer: an exchange, a CTE's name, or None for the client."""


def build_fragments(
    query: Query, environment: Environment, catalog_version: int, estimator: Estimator | None
) -> Plan:
    """Cut a distributed operator tree at its exchanges into a `Plan` of SQL fragments and the SQL that merges them.

    `estimator` adds sizes and hints for EXPLAIN.
    """
    return _Fragmenter(query, environment, estimator).plan(catalog_version)


def _fragment_operators(top: Node) -> Iterator[Node]:
    """Yield the operators of the fragment rooted at `top`, including the exchanges that it reads."""
    yield top
    if not isinstance(top, Exchange):
        for below in top.inputs:
            yield from _fragment_operators(below)


class _Fragmenter:
    """A `_Fragmenter` splits one placed query at its exchanges, and writes each fragment as SQL."""

    def __init__(self, query: Query, environment: Environment, estimator: Estimator | None) -> None:
        self._query = query
        self._environment = environment
        self._estimator = estimator
        self._locations: dict[Consumer, Locations] = {None: (COORDINATOR,)}
        self._readers: dict[str, dict[Consumer, None]] = {name: {} for name in query.ctes}
        self._cte_columns: dict[str, set[Column]] = {name: set() for name in query.ctes}
        self._materialized: dict[str, PlannedExchange] = {}
        self._exchanges: dict[Hashable, PlannedExchange] = {}
        self._hints: list[str] = []
        self._count = 0
        self._visit(query.root, None)
        for name in reversed(list(query.ctes)):
            readers = self._readers[name]
            locations = tuple(
                sorted({location for reader in readers for location in self._locations[reader]})
            )
            if len(readers) > 1 and locations != (COORDINATOR,):
                self._locations[name], readers = locations, {name: None}
            for reader in readers:
                self._visit(query.ctes[name], reader)

    def _visit(self, top: Node, fragment: Consumer) -> None:
        """Record which fragments read each CTE and its columns, and where the source of each exchange runs."""
        for node in _fragment_operators(top):
            if isinstance(node, Reference):
                self._readers[node.name][fragment] = None
                self._cte_columns[node.name].update(node.outputs.values())
            elif isinstance(node, Exchange):
                self._locations[node] = node.sources
                self._visit(node.child, node)

    def plan(self, catalog_version: int) -> Plan:
        """Write the coordinator's merge SQL and the fragments below it, and return them as a `Plan`."""
        query = self._query
        pieces, _ = self._render(None, query.root, query.outputs, [*map(quote_identifier, query.names)])
        merge = tuple(piece for piece in pieces if isinstance(piece, str | FragmentSlot))
        at_groups = [
            node
            for key in self._locations
            if self._locations[key] != (COORDINATOR,)
            for node in self._nodes(key)
        ]
        done = {"the groups": steps(at_groups) or "scan", "the coordinator": steps(self._nodes(None))}
        return Plan(
            Tier.SPLIT,
            "; ".join(f"on {who}: {what}" for who, what in done.items() if what),
            _routes(query.walk()),
            catalog_version,
            merge=merge,
            reads_more=any(
                isinstance(node, Source) and node.site is Site.COORDINATOR for node in query.walk()
            ),
            is_bound=True,
            hints=tuple(dict.fromkeys(self._hints)),
        )

    def _inlined(self, fragment: Consumer) -> list[str]:
        """Return the names of the CTEs that a fragment defines in its own SQL, instead of reading them materialized."""
        return [
            name
            for name, readers in self._readers.items()
            if fragment in readers and name not in self._locations
        ]

    def _nodes(self, fragment: Consumer) -> list[Node]:
        """Return a fragment's operators, inputs first."""
        if isinstance(fragment, Exchange):
            top = fragment.child
        else:
            top = self._query.root if fragment is None else self._query.ctes[fragment]
        tops = [*(self._query.ctes[name] for name in self._inlined(fragment)), top]
        return [node for top in tops for node in reversed(list(_fragment_operators(top)))]

    def _render(
        self, fragment: Consumer, top: Node, columns: Sequence[Column], names: Sequence[str] | None = None
    ) -> tuple[list[Piece | FragmentSlot], Writer]:
        """Render a fragment as SQL pieces, and return them with the writer that named its columns."""
        locations, slots = self._locations[fragment], list[Piece | FragmentSlot]()

        def name_of(node: Scan | Exchange | Reference) -> tuple[str, Sequence[Column]]:
            outputs = node.outputs if isinstance(node, Exchange) else ()
            if isinstance(node, Reference):
                outputs = in_order(self._cte_columns[node.name])
                if node.name not in self._locations:
                    return node.name, outputs
            if isinstance(node, Scan) and locations == (COORDINATOR,):
                return self._environment.name_at_coordinator(node.table), ()
            slots.append(self._slot(node, locations))
            return f"\0{len(slots) - 1}\0", outputs

        writer = Writer(name_of)
        ctes = [
            f"{name} AS MATERIALIZED ({writer.query(self._query.ctes[name], in_order(self._cte_columns[name]))})"
            for name in self._inlined(fragment)
        ]
        text = (f"WITH {', '.join(ctes)} " if ctes else "") + writer.query(top, columns, names)
        slots.append(ShardNumberSlot())
        texts = text.replace(THIS_LOCATION, "\0-1\0").split("\0")
        return [slots[int(part)] if at % 2 else part for at, part in enumerate(texts)], writer

    def _slot(self, node: Scan | Exchange | Reference, locations: Locations) -> Piece | FragmentSlot:
        """Return the placeholder for a table, CTE or exchange in a fragment's SQL, building its source fragment.

        Identical exchanges share one transfer, unless their rows are random or sampled.
        """
        if isinstance(node, Scan):
            return TableSlot(node.table)
        if isinstance(node, Reference):
            return ExchangeSlot(self._materialized.get(node.name) or self._materialize(node.name))
        source, writer = self._fragment(node, node.child, node.outputs)
        nodes = self._nodes(node)
        if self._estimator is not None and (found := hint(node, nodes, self._estimator)):
            self._hints.append(found)
        if locations == (COORDINATOR,):
            return FragmentSlot(source)
        copies = len(locations) if node.kind.copies else 1
        kind = ExchangeKind.GATHER if node.kind is ExchangeKind.BROADCAST and copies == 1 else node.kind
        destination = None if node.destination is None else sql_of(node.destination, writer.label)
        rows, size = (copies * (estimate or 0) for estimate in (source.rows, source.bytes))
        move = PlannedExchange(
            _exchange_name(source),
            kind,
            source,
            locations,
            destination,
            node.reason,
            rows,
            size,
            all(map(_is_repeatable, nodes)),
        )
        if any(node.traits & Trait.VOLATILE or isinstance(node, Clause) for node in nodes):
            return ExchangeSlot(move)
        # Rows that several parts of a query need move once, unless they are random or a sample.
        text = source.sql(lambda table: repr(table.key))
        return ExchangeSlot(self._exchanges.setdefault((text, source.shards, locations, destination), move))

    def _materialize(self, name: str) -> PlannedExchange:
        """Create, remember and return the plan step that materializes a CTE in place for several fragments to read."""
        source, _ = self._fragment(name, self._query.ctes[name], in_order(self._cte_columns[name]))
        reason = "several fragments read it"
        self._materialized[name] = PlannedExchange(
            _exchange_name(source), ExchangeKind.MATERIALIZE, source, source.shards, None, reason, 0, 0
        )
        return self._materialized[name]

    def _fragment(
        self, fragment: Exchange | str, top: Node, columns: Sequence[Column]
    ) -> tuple[Fragment, Writer]:
        """Build the `Fragment` that feeds an exchange or CTE, and return it with the writer that named its columns."""
        pieces, writer = self._render(fragment, top, columns)
        nodes, estimator, coordinator = self._nodes(fragment), self._estimator, self._environment.group_count
        row = ", ".join(f"{typed_null(column)} AS {writer.label(column)}" for column in columns)
        self._count += 1
        made = Fragment(
            f"fragment_{self._count}",
            tuple(piece for piece in pieces if not isinstance(piece, FragmentSlot)),
            tuple(
                coordinator if location == COORDINATOR else location for location in self._locations[fragment]
            ),
            _routes(nodes),
            steps(nodes) or "scan",
            states=tuple((writer.label(column), "{0}") for column in columns if column.sample),
            row_type=f"SELECT {row or NO_COLUMN}",
            rows=None if estimator is None else ceil(estimator.rows(top)),
            bytes=None if estimator is None else ceil(estimator.bytes(top, columns)),
        )
        return made, writer


def _is_repeatable(node: Node) -> bool:
    """Return whether an operator gives the same rows on every run, in any input order, unlike a sum of floats.

    Only a deterministic scan, filter, projection, join, exchange or DISTINCT qualifies.
    """
    is_distinct = isinstance(node, Aggregate) and not node.calls
    return node.is_deterministic and (
        is_distinct or isinstance(node, Scan | Filter | Extend | Join | Exchange)
    )


def _exchange_name(source: Fragment) -> str:
    """Return the name of the exchange that carries a fragment's rows, such as `move_2` for `fragment_2`."""
    return source.name.replace("fragment", "move")


def _routes(nodes: Iterator[Node] | Sequence[Node]) -> tuple[TableRoute, ...]:
    """Return the shard selection of each table scan among these operators."""
    return tuple(node.route for node in nodes if isinstance(node, Scan) and node.route is not None)
