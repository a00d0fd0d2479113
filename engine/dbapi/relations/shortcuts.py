"""This module has the relation methods named after aggregate and window functions, such as `sum` and `rank`.

They share their arguments. `expression` is an SQL expression or a comma-separated list of them. `groups` is a GROUP BY
list, and `window_spec` an `OVER (…)` clause to use instead. `projected_columns` precede the function's values in the
result.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ..exceptions import InvalidInputException
from . import snippets
from .literals import literal

if TYPE_CHECKING:
    from .relation import Relation


def _aggregate(function: str) -> Callable[..., Relation]:
    """Return a relation method that computes a one-argument aggregate per group or over a window."""

    def method(
        self: Shortcuts, expression: str, groups: str = "", window_spec: str = "", projected_columns: str = ""
    ) -> Relation:
        return self._apply_function(function, expression, "", groups, window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}` for each expression."
    return method


def _aggregate_without_window(function: str) -> Callable[..., Relation]:
    """Return a relation method for an aggregate that takes groups but no window, such as `first`."""

    def method(self: Shortcuts, expression: str, groups: str = "", projected_columns: str = "") -> Relation:
        return self._apply_function(function, expression, "", groups, "", projected_columns)

    method.__doc__ = f"Compute `{function}` for each expression."
    return method


def _binary_aggregate(function: str) -> Callable[..., Relation]:
    """Return a relation method for an aggregate of two columns, such as `arg_max`."""

    def method(
        self: Shortcuts,
        arg_column: str,
        value_column: str,
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> Relation:
        extra_arguments = f", {snippets.checked_fragment(value_column)}"
        return self._apply_function(
            function, arg_column, extra_arguments, groups, window_spec, projected_columns
        )

    method.__doc__ = f"Compute `{function}`: the value of one column in the row selected by the other."
    return method


def _quantile(function: str) -> Callable[..., Relation]:
    """Return a relation method for a quantile aggregate, which takes one fraction or a list of them."""

    def method(
        self: Shortcuts,
        expression: str,
        q: float | list[float] = 0.5,
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> Relation:
        fractions = f"[{', '.join(map(_format_quantile, q))}]" if isinstance(q, list) else _format_quantile(q)
        return self._apply_function(
            function, expression, f", {fractions}", groups, window_spec, projected_columns
        )

    method.__doc__ = f"Compute `{function}` for each expression at one or more quantiles."
    return method


def _format_quantile(share: float) -> str:
    """Format a quantile with six decimals, as in DuckDB's column names, or in full if that would round it."""
    return f"{share:f}" if float(f"{share:f}") == share else repr(float(share))


def _ranking(function: str) -> Callable[..., Relation]:
    """Return a relation method for a window function without arguments, such as `rank`."""

    def method(self: Shortcuts, window_spec: str, projected_columns: str = "") -> Relation:
        return self._apply_function(function, None, "", "", window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}` for each row in its window."
    return method


def _first_or_last_value(function: str) -> Callable[..., Relation]:
    """Return a relation method for the window function `first_value` or `last_value`."""

    def method(
        self: Shortcuts, expression: str, window_spec: str = "", projected_columns: str = ""
    ) -> Relation:
        return self._apply_function(function, expression, "", "", window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}` for each expression over the window."
    return method


def _lag_or_lead(function: str) -> Callable[..., Relation]:
    """Return a relation method for the window function `lag` or `lead`, with an offset and a default."""

    def method(
        self: Shortcuts,
        expression: str,
        window_spec: str,
        offset: int = 1,
        default_value: str = "NULL",
        ignore_nulls: bool = False,
        projected_columns: str = "",
    ) -> Relation:
        extra_arguments = (
            f", {literal(offset)}, {snippets.checked_fragment(default_value)}{' IGNORE NULLS' * ignore_nulls}"
        )
        return self._apply_function(function, expression, extra_arguments, "", window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}`: the value of each expression in another row of the window."
    return method


class Shortcuts(ABC):
    """`Shortcuts` adds these methods to a class that implements `project` and `aggregate`."""

    @abstractmethod
    def project(self, *args: Any, groups: str = "") -> Relation:
        """Return a relation with the given select list."""

    @abstractmethod
    def aggregate(self, aggr_expr: Any, group_expr: Any = "") -> Relation:
        """Return a relation with one row of aggregates for each group of the GROUP BY list `group_expr`."""

    def _apply_function(
        self, function: str, expression: str | None, more: str, groups: str, window: str, projected: str
    ) -> Relation:
        """Return a relation that computes a function of each listed expression, per group or over a window.

        `more` is the SQL that follows the expression inside the call.
        """
        if groups and window:
            raise InvalidInputException("cannot specify both groups and window_spec")
        arguments = [""] if expression is None else snippets.split_list(snippets.checked_fragment(expression))
        over = f" {snippets.checked_fragment(window)}" if window else ""
        items = [snippets.checked_fragment(projected)] if projected else []
        items += [f"{function}({argument}{more}){over}" for argument in arguments]
        return self.project(", ".join(items)) if window else self.aggregate(", ".join(items), groups)

    def apply(
        self,
        function_name: str,
        function_aggr: str,
        group_expr: str = "",
        function_parameter: str = "",
        projected_columns: str = "",
    ) -> Relation:
        """Return a relation that computes a named SQL function of each listed expression, per group.

        `function_parameter` holds the function's further arguments.
        """
        extra_arguments = f", {snippets.checked_fragment(function_parameter)}" if function_parameter else ""
        return self._apply_function(
            snippets.checked_fragment(function_name),
            function_aggr,
            extra_arguments,
            group_expr,
            "",
            projected_columns,
        )

    def string_agg(
        self,
        expression: str,
        sep: str = ",",
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> Relation:
        """Concatenate the values of each expression."""
        return self._apply_function(
            "string_agg", expression, f", {literal(sep)}", groups, window_spec, projected_columns
        )

    def bitstring_agg(
        self,
        expression: str,
        min: int | None = None,  # noqa: A002  (the name is DuckDB's)
        max: int | None = None,  # noqa: A002
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> Relation:
        """Compute a bit string with one bit per number from `min` to `max`, set if the number occurs."""
        extra_arguments = "".join(f", {literal(bound)}" for bound in (min, max) if bound is not None)
        return self._apply_function(
            "bitstring_agg", expression, extra_arguments, groups, window_spec, projected_columns
        )

    def value_counts(self, expression: str, groups: str = "") -> Relation:
        """Count how often each value occurs."""
        return self._apply_function("count", expression, "", groups, "", expression)

    def n_tile(self, window_spec: str, num_buckets: int, projected_columns: str = "") -> Relation:
        """Assign each row to one of `num_buckets` equal parts of its window."""
        return self._apply_function("ntile", literal(num_buckets), "", "", window_spec, projected_columns)

    def nth_value(
        self,
        expression: str,
        window_spec: str,
        offset: int,
        ignore_nulls: bool = False,
        projected_columns: str = "",
    ) -> Relation:
        """Compute each expression for row number `offset` of the window."""
        extra_arguments = f", {literal(offset)}{' IGNORE NULLS' * ignore_nulls}"
        return self._apply_function(
            "nth_value", expression, extra_arguments, "", window_spec, projected_columns
        )

    any_value = _aggregate("any_value")
    arg_max, arg_min = _binary_aggregate("arg_max"), _binary_aggregate("arg_min")
    avg = mean = _aggregate("avg")
    bit_and, bit_or, bit_xor = _aggregate("bit_and"), _aggregate("bit_or"), _aggregate("bit_xor")
    bool_and, bool_or = _aggregate("bool_and"), _aggregate("bool_or")
    count, sum, product = _aggregate("count"), _aggregate("sum"), _aggregate("product")
    favg, fsum = _aggregate("favg"), _aggregate("fsum")
    first, last, geomean = (
        _aggregate_without_window("first"),
        _aggregate_without_window("last"),
        _aggregate_without_window("geomean"),
    )
    histogram, list = _aggregate("histogram"), _aggregate("list")
    min, max, median, mode = _aggregate("min"), _aggregate("max"), _aggregate("median"), _aggregate("mode")
    quantile = quantile_disc = _quantile("quantile_disc")
    quantile_cont = _quantile("quantile_cont")
    std = stddev = stddev_samp = _aggregate("stddev_samp")
    var = variance = var_samp = _aggregate("var_samp")
    stddev_pop, var_pop = _aggregate("stddev_pop"), _aggregate("var_pop")

    row_number, rank = _ranking("row_number"), _ranking("rank")
    dense_rank = rank_dense = _ranking("dense_rank")
    percent_rank, cume_dist = _ranking("percent_rank"), _ranking("cume_dist")
    first_value, last_value = _first_or_last_value("first_value"), _first_or_last_value("last_value")
    lag, lead = _lag_or_lead("lag"), _lag_or_lead("lead")
