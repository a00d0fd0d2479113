"""Shortcuts are the relation methods named after aggregate and window functions, such as `sum` and `rank`.

They share their arguments. `expression` is an SQL expression or a comma-separated list of them. `groups` is a GROUP BY
list, and `window_spec` an `OVER (…)` clause to use instead. `projected_columns` precede the function's values in the
result.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol, Self

from . import snippets
from .literals import literal


class _Applies(Protocol):
    """This is a relation, as its generated methods use it."""

    def _apply_function(
        self,
        function: str,
        expression: str | None,
        parameter: str,
        groups: str,
        window: str,
        projected: str,
        /,
    ) -> Self:
        """Apply a function to each expression, per group or over a window."""


def aggregate(function: str) -> Callable[..., Any]:
    """Return a relation method that computes a one-argument aggregate per group or over a window."""

    def method[R: _Applies](
        self: R, expression: str, groups: str = "", window_spec: str = "", projected_columns: str = ""
    ) -> R:
        return self._apply_function(function, expression, "", groups, window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}` for each expression."
    return method


def aggregate_without_window(function: str) -> Callable[..., Any]:
    """Return a relation method for an aggregate that takes groups but no window, such as `first`."""

    def method[R: _Applies](self: R, expression: str, groups: str = "", projected_columns: str = "") -> R:
        return self._apply_function(function, expression, "", groups, "", projected_columns)

    method.__doc__ = f"Compute `{function}` for each expression."
    return method


def binary_aggregate(function: str) -> Callable[..., Any]:
    """Return a relation method for an aggregate of two columns, such as `arg_max`."""

    def method[R: _Applies](
        self: R,
        arg_column: str,
        value_column: str,
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> R:
        extra_arguments = f", {snippets.checked_fragment(value_column)}"
        return self._apply_function(
            function, arg_column, extra_arguments, groups, window_spec, projected_columns
        )

    method.__doc__ = f"Compute `{function}`: the value of one column in the row selected by the other."
    return method


def quantile(function: str) -> Callable[..., Any]:
    """Return a relation method for a quantile aggregate, which takes one fraction or a list of them."""

    def method[R: _Applies](
        self: R,
        expression: str,
        q: float | list[float] = 0.5,
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> R:
        fractions = f"[{', '.join(map(_format_quantile, q))}]" if isinstance(q, list) else _format_quantile(q)
        return self._apply_function(
            function, expression, f", {fractions}", groups, window_spec, projected_columns
        )

    method.__doc__ = f"Compute `{function}` for each expression at one or more quantiles."
    return method


def _format_quantile(share: float) -> str:
    """Format a quantile with six decimals, as in DuckDB's column names, or in full if that would round it."""
    return f"{share:f}" if float(f"{share:f}") == share else repr(float(share))


def ranking(function: str) -> Callable[..., Any]:
    """Return a relation method for a window function without arguments, such as `rank`."""

    def method[R: _Applies](self: R, window_spec: str, projected_columns: str = "") -> R:
        return self._apply_function(function, None, "", "", window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}` for each row in its window."
    return method


def first_or_last_value(function: str) -> Callable[..., Any]:
    """Return a relation method for the window function `first_value` or `last_value`."""

    def method[R: _Applies](
        self: R, expression: str, window_spec: str = "", projected_columns: str = ""
    ) -> R:
        return self._apply_function(function, expression, "", "", window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}` for each expression over the window."
    return method


def lag_or_lead(function: str) -> Callable[..., Any]:
    """Return a relation method for the window function `lag` or `lead`, with an offset and a default."""

    def method[R: _Applies](
        self: R,
        expression: str,
        window_spec: str,
        offset: int = 1,
        default_value: str = "NULL",
        ignore_nulls: bool = False,
        projected_columns: str = "",
    ) -> R:
        extra_arguments = (
            f", {literal(offset)}, {snippets.checked_fragment(default_value)}{' IGNORE NULLS' * ignore_nulls}"
        )
        return self._apply_function(function, expression, extra_arguments, "", window_spec, projected_columns)

    method.__doc__ = f"Compute `{function}`: the value of each expression in another row of the window."
    return method
