"""`InputOptions` carries the session state on which the meaning of a text depends."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from ...parser.dialect import Dialect

if TYPE_CHECKING:
    from ...executor.context import Context


class InputOptions(NamedTuple):
    """These options come from a session. They are functions because few texts need them.

    `date_order` returns MDY, DMY or YMD, and `time_zone` the zone of `now` and `today`. `is_strict` returns whether
    to reject DuckDB's extensions: its range of dates, `0x` and `0b` integers, and its superset of JSON.
    """

    date_order: Callable[[], str] = lambda: "MDY"
    time_zone: Callable[[], str] = lambda: "UTC"
    is_strict: Callable[[], bool] = lambda: False


DEFAULT_OPTIONS = InputOptions()


def options_of(context: Context) -> InputOptions:
    """Return options that follow a session's settings."""
    return InputOptions(
        lambda: context.settings.date_order,
        context.connections.time_zone,
        lambda: context.settings.dialect is Dialect.POSTGRESQL,
    )
