"""The core builder collects what a SELECT needs stored, or looks that up in an existing core.

Defining a view and answering a query from one thus take the same steps. What cannot be stored or found is refused
(0A000).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ..errors import NotSupportedError
from ..gateway.schema.collations import Collations
from ..gateway.schema.columns import described_columns, equal_is_same
from ..gateway.shards.names import user_table
from ..parser.determinism import FUNCTIONS, TYPES
from ..types import Column, quote_identifier
from .definition import Aggregate, Core, Input, Source, TimeKey
from .flattening import FlatSelect, has_columns, is_column
from .syntax import (
    Node,
    all_of,
    arguments,
    function_name,
    nodes,
    non_row_wise_part,
    replace_expressions,
    signature,
    unsupported_error,
)
from .times.expressions import TimeProver
from .times.ranges import ZONED
from .times.steps import time_keys
from .times.truncations import from_bucket

if TYPE_CHECKING:
    from ..catalog.objects import Table
    from ..gateway.gateway import Gateway

GROUPS = '"view groups"'
"""This is the alias of a core's rows in the SELECT that reads them."""

_RESERVED = re.compile(r"(?i)delta (?:id|weight)")
_TIME = re.compile(r"DATE|TIMESTAMP[A-Z_ ]*")


class CoreBuilder:
    """A builder names the stored columns for one SELECT. Given a core, it adds none.

    With a `prover`, the SELECT may also read the time of a bucket.
    """

    def __init__(
        self, select: FlatSelect, core: Core | None, *, is_utc: bool, prover: TimeProver | None = None
    ) -> None:
        stored = core and {source.alias for source in core.sources}
        self.lookups: dict[str, dict[str, str]] = {
            alias: {} for alias in select.tables if stored and quote_identifier(alias) not in stored
        }
        """These tables are joined to the stored groups. Each has a new name for every column that is read."""
        self.is_matching = core is not None
        self.has_values = core is not None and bool(core.value_sets)
        self._prover = prover
        self.select = select
        self.keys = [*core.keys] if core else []
        self._arguments = [*core.arguments] if core else []
        self._aggregates = [*core.aggregates] if core else []
        self._value_sets = [*core.value_sets] if core else []
        self._core = core
        self._is_utc = is_utc
        self._expressions: dict[str, Node] = {}
        self._conditions = [condition for condition in select.conditions if self._is_stored(condition)]
        self.other_conditions = [
            condition for condition in select.conditions if not self._is_stored(condition)
        ]
        """These are left to the reader."""

    def find_key(self, expression: Node) -> str | None:
        """Return the name of the view's stored grouping column that holds an expression, or None."""
        return next((key.name for key in self.keys if self._holds(key, expression)), None)

    def _holds(self, stored: Input, expression: Node) -> bool:
        """Return whether an input is an expression. In a definition, whose digest must last, their order matters."""
        if self._core is None:
            return signature(self._expressions[stored.name]) == signature(expression)
        return stored.signature == self.select.signature_of(expression)

    def add_key(self, expression: Node) -> None:
        """Add an expression as a stored grouping column of a new view, unless it is constant or already there.

        This does nothing when matching an existing view.
        """
        if self._core is None and has_columns(expression) and self.find_key(expression) is None:
            self.keys.append(self._input(f"k{len(self.keys)}", expression))

    def over_keys(self, expression: Node) -> Node | None:
        """Rewrite an expression over a view's stored grouping columns; return None if it may vary within a group."""
        inexact = {
            key.signature
            for key in self.keys
            if self._core and not equal_is_same(key.type, is_collated=False)
        }

        def stored(node: Node) -> Node | None:
            if not has_columns(node):
                return node
            if (key := self._qualified_key(node)) is not None:
                return self.select.parser.expression(key)
            if is_column(node) and (alias := node["column_names"][0]) in self.lookups:
                name = f"lookup {sum(map(len, self.lookups.values()))}"
                return self.select.parser.column(
                    self.lookups[alias].setdefault(node["column_names"][1], name)
                )
            if (prover := self._prover) is not None and prover.is_constant(node):
                instant = self.select.parser.expression(f"{GROUPS}.{TimeKey.INSTANT}")
                return dict(replace_expressions(node, lambda part: instant if prover.is_time(part) else None))
            if (
                node["class"] in ("FUNCTION", "CAST")
                and inexact
                and not inexact.isdisjoint(
                    self.select.signature_of(part) for part in nodes(node) if "class" in part
                )
            ):
                return (
                    node  # It could tell equal values apart, such as 0.0 and -0.0, of which the key has one.
                )
            return from_bucket(self.select, node, self._qualified_key, is_utc=self._is_utc)

        found: Node = replace_expressions(expression, stored)
        return None if has_columns(found) else found

    def argument(self, expression: Node) -> Input:
        """Return the stored input for an aggregate's argument, adding it if the expression is new."""
        if (
            found := next(
                (argument for argument in self._arguments if self._holds(argument, expression)), None
            )
        ) is None:
            self._arguments.append(found := self._input(f"a{len(self._arguments)}", expression))
        return found

    def aggregate(self, wanted: Aggregate) -> str:
        """Return the name of the column that stores a partial aggregate, adding it if it is new."""
        if wanted not in self._aggregates:
            self._check_may_add()
            self._aggregates.append(wanted)
        return f"s{self._aggregates.index(wanted)}"

    def stored_partial(self, function: str, value: Node) -> str | None:
        """Return the qualified column that has the count, sum, min or max of a value, or None if none has."""
        names = {argument.name for argument in self._arguments if self._holds(argument, value)}
        stored = enumerate(self._aggregates)
        found = (
            at
            for at, aggregate in stored
            if aggregate.function == function and aggregate.argument in names and not aggregate.is_bound
        )
        return next((f"{GROUPS}.s{at}" for at in found), None)

    def value_set(self, expressions: Sequence[Node]) -> tuple[int, Sequence[Input]]:
        """Have a view store a count for each combination of these values; return that set's number and columns."""
        for part, inputs in enumerate(self._value_sets, 1):
            if len(inputs) == len(expressions) and all(map(self._holds, inputs, expressions, strict=True)):
                return part, inputs
        self._check_may_add()
        first = sum(map(len, self._value_sets))
        self._value_sets.append(
            tuple(self._input(f"v{at}", expression) for at, expression in enumerate(expressions, first))
        )
        return len(self._value_sets), self._value_sets[-1]

    def finish(self, gateway: Gateway, *, is_grouped: bool) -> Core:
        """Return the definition of what a view stores: the joins, filters, keys and aggregates collected so far.

        When matching an existing view, return its definition unchanged.
        """
        if self._core is not None:
            return self._core
        select, joins = self.select, [*self.select.left_joins.values()]
        if found := non_row_wise_part(joins):
            raise unsupported_error(f"{found} in a LEFT JOIN")
        if not all(aggregate.is_invertible for aggregate in self._aggregates):
            self._add_bounds()
        computed = [expression for expression in self._expressions.values() if not is_column(expression)]
        times = [
            found
            for key in self.keys
            for found in time_keys(select, key, self._expressions[key.name], is_utc=self._is_utc)
        ]
        return Core(
            tuple(self._sources(gateway)),
            self._all_of([condition for condition in self._conditions if self._join_of(condition) is None]),
            tuple(self.keys),
            tuple(self._arguments),
            tuple(self._aggregates),
            tuple(self._value_sets),
            is_grouped,
            self._uses_time_zone([computed, self._conditions, joins]),
            select.join_signature,
            frozenset(map(self.select.signature_of, self._conditions)),
            tuple(key for key, _ in times),
            self._keys_in_any_zone(times),
        )

    def _keys_in_any_zone(self, times: Sequence[tuple[TimeKey, Node]]) -> tuple[Input, ...] | None:
        """Return keys that do not depend on the session's zone, or None if more than the time buckets does."""
        buckets = {
            key.key.name: key.in_any_zone for key, time in times if is_column(time) and key.time.type == ZONED
        }
        others = [
            expression
            for name, expression in self._expressions.items()
            if name not in buckets and not is_column(expression)
        ]
        if self._uses_time_zone([others, self._conditions, [*self.select.left_joins.values()]]):
            return None
        return tuple(buckets.get(key.name, key) for key in self.keys)

    def _qualified_key(self, expression: Node) -> str | None:
        """Return the qualified name of the key column that stores an expression, or None if none does."""
        key = self.find_key(expression)
        return key and f"{GROUPS}.{key}"

    def _is_stored(self, condition: Node) -> bool:
        """Return whether a condition filters the rows before they are stored, rather than when they are read."""
        return (
            self.select.signature_of(condition) in self._core.condition_signatures
            if self._core
            else not non_row_wise_part(condition)
        )

    def _check_may_add(self) -> None:
        """Raise NotSupportedError if a query is being matched to an existing view, which cannot store more values."""
        if self._core is not None:
            raise unsupported_error("a value that it does not store")

    def _input(self, name: str, expression: Node) -> Input:
        """Register an expression that a new view groups or aggregates, and return it with its name, type and SQL.

        Raises NotSupportedError if it cannot be stored.
        """
        self._check_may_add()
        if found := non_row_wise_part(expression):
            raise unsupported_error(f"{found} in GROUP BY or inside an aggregate")
        self._expressions[name] = expression
        return Input(
            name,
            self.select.type_of(expression),
            self.select.parser.sql(expression),
            self.select.signature_of(expression),
            expression["column_names"][1] if is_column(expression) else "",
        )

    def _add_bounds(self) -> None:
        """Have a view also store each group's min and max of the first date or timestamp column in its keys.

        With them, zone maps find the rows of a group that must be recomputed.
        """
        for node in filter(is_column, nodes([self._expressions[key.name] for key in self.keys])):
            if _TIME.fullmatch(self.select.type_of(node)):
                time = self.argument(node)
                self._aggregates += [
                    Aggregate(function, time.name, time.type, is_bound=True) for function in ("min", "max")
                ]
                return

    def _all_of(self, conditions: Sequence[Node]) -> str:
        """Return parsed conditions as one SQL condition, joined by AND."""
        return all_of([*map(self.select.parser.sql, conditions)])

    def _join_of(self, condition: Node) -> str | None:
        """Return the alias of the table in whose inner join's ON clause a condition belongs, or None for WHERE."""
        used = {node["column_names"][0] for node in nodes(condition) if is_column(node)}
        aliases = [alias for alias in self.select.tables if alias in used]
        return aliases[-1] if aliases[1:] and aliases[-1] not in self.select.left_joins else None

    def _sources(self, gateway: Gateway) -> Iterator[Source]:
        """Yield each base table of an incremental view's SELECT, with its used columns and join condition.

        Raises NotSupportedError if a table's changes cannot be captured.
        """
        select = self.select
        every = nodes([*self._expressions.values(), self._conditions, *select.left_joins.values()])
        used = {
            (select.tables[alias].key, name)
            for alias, name in (node["column_names"] for node in every if is_column(node))
        }
        for alias, table in select.tables.items():
            columns = tuple(
                Column(column.name, column.type)
                for column in table.columns
                if (table.key, column.name) in used
            )
            _check_can_capture(gateway, table, columns)
            on = select.left_joins.get(
                alias, [condition for condition in self._conditions if self._join_of(condition) == alias]
            )
            yield Source(
                table,
                user_table(table),
                quote_identifier(alias),
                columns,
                self._all_of(on),
                alias in select.left_joins,
            )

    def _uses_time_zone(self, expressions: Any) -> bool:
        """Return whether expressions may compute with the session's time zone."""

        def without_local_time(node: Node) -> Node | None:
            given = arguments(node) if function_name(node) == "timezone" else []
            is_local = len(given) == 2 and is_column(given[1]) and self.select.type_of(given[1]) == ZONED
            return (
                self.select.parser.expression("CAST(NULL AS TIMESTAMP)")
                if is_local and not self._uses_time_zone(given[0])
                else None
            )

        return any(map(self._may_have_zone, nodes(replace_expressions(expressions, without_local_time))))

    def _may_have_zone(self, node: Node) -> bool:
        """Return whether an expression node may have a type with a time zone. In doubt, return True."""
        if node.get("class") == "TYPE":
            return node["type_name"].upper() not in TYPES or node["type_name"].upper().endswith("TZ")
        name = function_name(node)
        if not is_column(node) and (
            not name or node["is_operator"] or (name in FUNCTIONS and "strptime" not in name)
        ):
            return False
        with suppress(NotSupportedError):  # Inside a lambda it does not bind alone.
            return "TIME ZONE" in self.select.type_of(node)
        return True


def _check_can_capture(gateway: Gateway, table: Table, columns: Sequence[Column]) -> None:
    """Refuse an incremental view over columns whose changes cannot be captured.

    These are generated, VARIANT or reserved columns, text in a table with a collation, and tables with aggregate
    states.
    """
    described = described_columns(gateway, table)
    for column in columns:
        if column.name in described.generated:
            raise unsupported_error(f'the generated column "{column.name}"')
        if "VARIANT" in column.type or _RESERVED.fullmatch(column.name):
            raise unsupported_error(
                f'the column "{column.name}", whose name is reserved or whose type is VARIANT'
            )
    if described.like:
        raise unsupported_error(f'table "{table.name}", which has aggregate states')
    collations = Collations(gateway.internal_connection, lambda: gateway.catalog.grouped)
    if any("VARCHAR" in column.type for column in columns) and collations.has(table):
        raise unsupported_error(f'text columns of table "{table.name}", which has a collation')
