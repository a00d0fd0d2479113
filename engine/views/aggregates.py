"""Each aggregate gets a stored form, and SQL that computes it from the stored rows.

In order of preference, an aggregate needs only the keys; counts, sums and extremes; DuckDB's state of it; or a count
for each of its values. The last works for all.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress

from ..adapter import duck
from ..adapter.state_types import value_type
from ..errors import NotSupportedError
from ..gateway.shards.aggregate_states import empty_query_like
from ..parser.lexer import matching_parenthesis, significant
from ..planner.mergeable import BY_STATE, BY_VALUE, HOLISTIC, MEANS, is_top_n_form
from .core_builder import GROUPS, CoreBuilder
from .definition import Aggregate, Input
from .flattening import has_columns
from .partials import Partials
from .syntax import (
    MismatchError,
    Node,
    all_of,
    arguments,
    function_name,
    literal,
    non_row_wise_part,
    signature,
    unsupported_error,
)

_SUMMABLE = re.compile(r"U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|FLOAT|DOUBLE|DECIMAL\([\d,]+\)|BOOLEAN")
_INTERPOLATED = re.compile(r"(?:TINY|SMALL|BIG)INT|INTEGER|DOUBLE|DECIMAL\((?:\d|1[0-5]),(\d+)\)")
_FRACTION = re.compile(r"0?\.\d{1,9}")
_LISTING = frozenset({"list", "array_agg", "string_agg", "group_concat", "listagg"})
"""Queries rely on two of these seeing the rows in the same order, which counts of values do not keep."""
_COUNTING = frozenset({"approx_count_distinct", "regr_count"})
"""These give 0 for no rows, where the others that have a state give NULL."""


class AggregateRewriter:
    """A rewriter translates the aggregates of one SELECT, and records which stored rows they need.

    `partition` lists the grouping expressions, and is None for several grouping sets. With `has_unique_values`, no
    value has two stored rows in one group of the SELECT.
    """

    def __init__(
        self, builder: CoreBuilder, partition: Sequence[str] | None, *, has_unique_values: bool
    ) -> None:
        self.parts: set[int] = set()
        self.repeated_parts: set[int] = set()
        """The reader must repeat each row of these `n` times, with `n` = 1, and number the copies in `copy`."""
        self.windows: dict[str, str] = {}
        """The reader must compute these window functions, under these names, before it groups."""
        self.is_additive = True
        """All aggregates add up stored counts and sums, so they can also add the signed changes of a group."""
        self._builder = builder
        self._select = builder.select
        self._parser = builder.select.parser
        self._partition = partition
        self._has_unique_values = has_unique_values

    def rewrite(self, call: Node) -> str:
        """Return the SQL that computes an aggregate call from a view's stored rows, and record what it needs."""
        try:
            return self._rewrite(call)
        except NotSupportedError:
            if not self._builder.is_matching:
                raise
            raise MismatchError(f"it does not store {self._select.shown(call)}") from None

    def _rewrite(self, call: Node) -> str:
        """Try the ways of storing an aggregate in the order of preference."""
        filters = []
        if call["filter"] and (condition := self._builder.over_keys(call["filter"])):
            call, filters = call | {"filter": None}, [self._parser.sql(condition)]
        if call["export_state"]:
            self.is_additive = False
            if (state := self._from_state(call | {"export_state": False}, filters)) is None:
                raise unsupported_error(f"EXPORT_STATE of this {function_name(call)}()")
            return state
        by_keys = self._from_keys(call, filters)
        sql = by_keys or self._from_totals(call, filters)
        self.is_additive &= by_keys is None and sql is not None
        if sql is None and (state := self._from_state(call, filters)):
            sql = (
                f"coalesce(finalize({state}), 0)"
                if function_name(call) in _COUNTING
                else f"finalize({state})"
            )
        return f"CAST({sql or self._from_values(call, filters)} AS {self._select.type_of(call)})"

    def _from_keys(self, call: Node, filters: Sequence[str]) -> str | None:
        """Return SQL that computes min, max or a DISTINCT aggregate from the grouping keys alone, or None."""
        ignores_copies = call["distinct"] or (function_name(call) in ("min", "max") and _is_plain(call))
        found = self._builder.over_keys(call) if ignores_copies and not call["filter"] else None
        return None if found is None else _filtered(self._parser.sql(found), filters)

    def _from_totals(self, call: Node, filters: Sequence[str]) -> str | None:
        """Return SQL that computes an aggregate from stored counts, sums and extremes, or None if it cannot."""
        name, parser = function_name(call), self._parser
        if not _is_plain(call) or name not in {*BY_VALUE, *MEANS} or name.startswith("bit_"):
            return None
        value = self._parser.case_when(call["filter"], (arguments(call) or [parser.expression("1")])[0])
        if name in ("sum", *MEANS) and not _SUMMABLE.fullmatch(self._select.type_of(value)):
            return None
        if name in ("min", "max"):
            return self._total(name, value, filters)
        count = self._total("count", value, filters)
        if name in ("count", "count_star"):
            return f"coalesce({count}, 0)"
        if name in ("sum", *MEANS):
            total = self._total("sum", value, filters)
            sql = total if name == "sum" else f"CAST({total} AS DOUBLE) / {count}"
        else:
            true = self._total("count", self._parser.case_when(value, parser.expression("1")), filters)
            sql = {"bool_or": f"{true} > 0", "bool_and": f"{true} = {count}"}.get(name, true)
        return f"CASE WHEN {count} > 0 THEN {sql} END"

    def _total(self, function: str, value: Node, filters: Sequence[str]) -> str:
        """Have the count, sum, min or max of a value stored per group, and return the SQL that combines it."""
        self.parts.add(0)
        if function == "count" and literal(value, "INTEGER"):
            return _filtered(f"sum(CASE WHEN {GROUPS}.part = 0 THEN {GROUPS}.n END)", filters)
        kind = "BIGINT" if function == "count" else self._select.type_of(value)
        if function == "sum":
            kind = self._parser.describe(f"SELECT sum(CAST(NULL AS {kind}))")[0].type
        if self._builder.is_matching:
            stored = self._builder.stored_partial(function, value)
            self.is_additive &= stored is not None and function in ("count", "sum")
            derived = stored or Partials(self._builder, function, self._select.type_of(value), kind).of(value)
            return _filtered(
                Aggregate(function, "", kind).merged(derived),
                [*filters, *[f"{GROUPS}.part = 0"] * self._builder.has_values],
            )
        return self._merged(Aggregate(function, self._builder.argument(value).name, kind), filters)

    def _merged(self, aggregate: Aggregate, filters: Sequence[str]) -> str:
        """Have a partial aggregate stored, and return the SQL call that merges its values under `filters`."""
        return _filtered(aggregate.merged(f"{GROUPS}.{self._builder.aggregate(aggregate)}"), filters)

    def _from_state(self, call: Node, filters: Sequence[str]) -> str | None:
        """Have an aggregate's DuckDB state stored, and return the SQL that combines the stored states.

        Return None if the call has no state of a bounded size.
        """
        name, parser = function_name(call), self._parser
        if (
            not _is_plain(call)
            or name not in {*BY_STATE, *BY_VALUE} - HOLISTIC
            or non_row_wise_part(arguments(call))
        ):
            return None
        if (layout := self._state_layout(call)) is None:
            return None
        given = [
            self._builder.argument(self._parser.case_when(call["filter"], argument)).name
            if has_columns(argument)
            else parser.sql(argument)
            for argument in arguments(call)
        ]
        is_counted = self._builder.argument(self._parser.case_when(call["filter"], parser.expression("1")))
        self.parts.add(0)
        aggregate = Aggregate(
            "state", is_counted.name, layout[0], False, f"{name}({', '.join(given)})", layout[1]
        )
        return self._merged(aggregate, filters)

    def _state_layout(self, call: Node) -> tuple[str, tuple[str, str]] | None:
        """Ask DuckDB for the plain type of a call's state, and for the texts that restore the state from it."""
        exported = self._parser.sql(call | {"export_state": True, "filter": None})
        query, connection = self._select.select_sql(exported), self._parser.connection
        with suppress(NotSupportedError):
            kind = value_type(duck.relation(connection, query, None).types[0])
            lexemes = significant(text := empty_query_like(connection, query))
            # It has the form `SELECT to_aggregate_state(CAST(NULL AS type), …)`.
            at = [lexeme.text for lexeme in lexemes].index("(")
            value_end, call_end = (
                lexemes[matching_parenthesis(lexemes, opening) or 0].end for opening in (at + 2, at)
            )
            return kind, ("to_aggregate_state(", text[value_end:call_end])
        return None

    def _from_values(self, call: Node, filters: Sequence[str]) -> str:
        """Have a count stored for each of an aggregate's input values, and return the SQL that aggregates them.

        Raises NotSupportedError for a list or string aggregate without ORDER BY or DISTINCT.
        """
        parser, condition, orders = self._parser, call["filter"], call["order_bys"]["orders"]
        if function_name(call) in _LISTING and not (orders or call["distinct"]):
            raise unsupported_error(
                f"{function_name(call)}() without ORDER BY or DISTINCT", "Add ORDER BY to the call."
            )
        operands = {
            signature(operand): operand
            for operand in (*arguments(call), *(order["expression"] for order in orders))
            if has_columns(operand)
        }
        values = [self._parser.case_when(condition, operand) for operand in operands.values()]
        part, inputs = self._builder.value_set(
            [*values, *([self._parser.case_when(condition, parser.expression("1"))] if condition else [])]
        )
        self.parts.add(part)
        columns = dict(
            zip(operands, (parser.expression(f"{GROUPS}.{column.name}") for column in inputs), strict=False)
        )
        filters = [*filters, f"{GROUPS}.{inputs[-1].name} = 1" if condition else f"{GROUPS}.part = {part}"]
        if (
            function_name(call) == "count"
            and self._has_unique_values
            and call["distinct"]
            and len(operands) == 1
            and not orders
        ):
            return _filtered(f"count({GROUPS}.{inputs[0].name})", [*filters, f"{GROUPS}.copy = 0"])
        if not call["distinct"]:
            if len(operands) == 1 and (sql := self._quantile(call, inputs[0], filters)):
                return sql
            self.repeated_parts.add(part)

        def stored(items: Sequence[Node]) -> list[Node]:
            return [
                item | {"expression": columns.get(signature(item["expression"]), item["expression"])}
                for item in items
            ]

        order_bys = call["order_bys"] | {"orders": stored(orders)}
        return _filtered(
            parser.sql(
                call | {"arguments": stored(call["arguments"]), "order_bys": order_bys, "filter": None}
            ),
            filters,
        )

    def _quantile(self, call: Node, values: Input, filters: Sequence[str]) -> str | None:
        """Return SQL that computes a quantile from a view's stored (value, count) rows by running totals.

        Return None if that is impossible, so that each value must be repeated by its count.
        """
        fraction, number = self._fraction(call), _INTERPOLATED.fullmatch(values.type)
        is_continuous = function_name(call) in ("median", "quantile_cont")
        if self._partition is None or not _FRACTION.fullmatch(fraction) or (is_continuous and not number):
            return None
        value = f"{GROUPS}.{values.name}"
        counted = [*filters, f"{value} IS NOT NULL"]
        partition = f"PARTITION BY {', '.join(self._partition)}" if self._partition else ""
        frame = f"{partition} ORDER BY {value} ASC ROWS BETWEEN UNBOUNDED PRECEDING"
        count = f"sum(CASE WHEN {all_of(counted)} THEN n END)"
        rank, total = (
            self._window(f"CAST({count} OVER ({frame} AND {end}) AS BIGINT)")
            for end in ("CURRENT ROW", "UNBOUNDED FOLLOWING")
        )
        if not is_continuous or number is None:
            return _filtered(f"min({value})", [*counted, f"{rank} >= {total} * {fraction}"])
        # These are DuckDB's formulas, which truncate a decimal.
        position = f"({total} - 1) * CAST({fraction} AS DOUBLE)"
        share, scale = f"min({position} - floor({position}))", 10 ** int(number[1] or 0)
        plain = (
            f"CAST({value} AS DOUBLE)" if number[1] is None else f"round(CAST({value} AS DOUBLE) * {scale})"
        )
        low, high = (
            _filtered(f"min({plain})", [*counted, f"{rank} > {side}({position})"])
            for side in ("floor", "ceil")
        )
        if number[1] is None:
            return f"CASE WHEN {share} = 0 THEN {low} ELSE {low} * (1 - {share}) + {high} * {share} END"
        return f"trunc({low} + ({high} - {low}) * {share}) / CAST({scale} AS DOUBLE)"

    def _fraction(self, call: Node) -> str:
        """Return the literal fraction of an ascending quantile, and an empty string for any other call."""
        name, given, orders = function_name(call), arguments(call), call["order_bys"]["orders"]
        if name == "median" and not orders:
            return "0.5"
        if (
            not name.startswith("quantile")
            or len(given) + len(orders) != 2
            or any(order["type"] == "DESCENDING" for order in orders)
        ):
            return ""
        if orders and self._parser.rows("SELECT current_setting('default_order') ILIKE 'desc%'")[0][0]:
            return ""
        return literal(given[-1], "NUMERIC")

    def _window(self, sql: str) -> str:
        """Register a window expression to compute before grouping, and return the name of its column."""
        return f"{GROUPS}.{self.windows.setdefault(sql, f'w{len(self.windows)}')}"


def _is_plain(call: Node) -> bool:
    """Return whether an aggregate call has no DISTINCT, no ORDER BY, and no count as in `max(x, 3)`."""
    return not (
        call["distinct"]
        or call["order_bys"]["orders"]
        or is_top_n_form(function_name(call), len(call["arguments"]))
    )


def _filtered(call: str, filters: Sequence[str]) -> str:
    """Return an aggregate call with a FILTER clause of all these conditions, or unchanged without any."""
    return f"{call} FILTER ({all_of(filters)})" if filters else call
