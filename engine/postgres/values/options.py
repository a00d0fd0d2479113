"""`InputOptions` carries the session state on which the meaning of a text depends."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from ...adapter.settings import BASELINE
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
        partial(time_zone_of, context),
        lambda: context.settings.dialect is Dialect.POSTGRESQL,
    )


def time_zone_of(context: Context) -> str:
    """Return the session's time zone."""
    changed = context.connections.nondefault_settings(context.connections.settings_version())
    return dict(changed).get("TimeZone", BASELINE["TimeZone"])
