"""Settings of DuckDB that decide on what a statement means, and so on whether it gives the same when it runs again.

Promises: a connection on which `settle` was called has the values of `SETTLED`, wherever and whenever it was opened.
Leaves to others: which statements depend on them (`parser/determinism.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from ..types import quote_string
from . import duck

SETTLED = {
    "TimeZone": "UTC",
    "Calendar": "gregorian",
    "integer_division": "false",
    "ieee_floating_point_ops": "true",
    "error_on_division_by_zero": "true",
    "regex_match_operator_semantics": "partial",
    "disable_timestamptz_casts": "false",
    "old_implicit_casting": "false",
    "legacy_disable_null_type": "false",
    "json_geometry_format": "wkt",
    "ignore_unknown_crs": "false",
    "max_expression_depth": "1000",
    # Constraints, generated columns and indexes are evaluated again, too, and may call any function.
    "default_order": "ASC",
    "default_null_order": "NULLS_LAST",
    "lambda_syntax": "DEFAULT",
    "dialect_compatibility_mode": "NONE",
}
"""The values that operations without settings of their own are run with."""

_TIME = frozenset({"TimeZone", "Calendar"})
_SYNONYMS = {"Etc/UTC": "UTC", "ASCENDING": "ASC"}
_OUR_OWN = re.compile(r"arrow|progress_bar|profil|_known_extensions|^search_path$|^schema$")
"""Settings that duckraft sets on a connection as a statement needs them."""

Settings = tuple[tuple[str, str], ...]
"""(name, value) of some of DuckDB's settings, as texts."""


def settle(connection: duck.Connection) -> None:
    """Give a connection the values of `SETTLED`. Raises errors.Error."""
    _set(connection, SETTLED.items())


def deviating(connection: duck.Connection) -> Settings:
    """Those settings of a connection that are not as in `SETTLED`. It asks DuckDB: 0.4 ms. Raises errors.Error."""
    listed = ", ".join(
        f"CAST(system.main.current_setting({quote_string(name)}) AS VARCHAR)" for name in SETTLED
    )
    values = duck.rows(connection, f"SELECT {listed}")[0]
    return tuple(
        (name, value)
        for (name, settled), value in zip(SETTLED.items(), values, strict=True)
        if _SYNONYMS.get(value, value) != settled
    )


def digest(connection: duck.Connection) -> str:
    """A text that two connections share only if a query means the same on both. Raises errors.Error."""
    import hashlib  # Late: OpenSSL comes with it.

    listed = duck.rows(connection, "SELECT name, value FROM system.main.duckdb_settings() ORDER BY name ASC")
    values = [pair for pair in listed if _OUR_OWN.search(pair[0]) is None]
    return hashlib.sha256(repr((values, deviating(connection))).encode()).hexdigest()


def without_time(settings: Settings) -> Settings:
    """The settings that matter to a statement in which no time with a time zone occurs."""
    return tuple((name, value) for name, value in settings if name not in _TIME)


def for_tables(settings: Settings) -> Settings:
    """Those that may hold in a CREATE TABLE: every connection binds its constraints again, if only to list them."""
    return tuple((name, value) for name, value in settings if name != "old_implicit_casting")


@contextmanager
def in_force(connection: duck.Connection, settings: Settings, before: Settings = ()) -> Iterator[None]:
    """While the block runs, a connection has the values of `SETTLED` but for these. before: those it deviates by.

    If it raises they stay, because DuckDB changes none in a transaction that failed: the caller sets them again.
    """
    if settings in (before, without_time(before)):
        yield
        return
    set_deviating(connection, settings, before)
    yield
    set_deviating(connection, before, settings)


def set_deviating(connection: duck.Connection, settings: Settings, before: Settings) -> None:
    """Change a connection that deviates from `SETTLED` by `before` so that it deviates by `settings`."""
    wanted, found = dict(settings), dict(before)
    _set(
        connection,
        [
            (name, wanted.get(name, one))
            for name, one in SETTLED.items()
            if wanted.get(name) != found.get(name)
        ],
    )


def give_back(connection: duck.Connection, before: Settings) -> None:
    """Behind the end of a transaction that has failed while `in_force`: set again what the connection deviated by."""
    _set(connection, before)


def _set(connection: duck.Connection, settings: Iterable[tuple[str, str]]) -> None:
    if text := ";".join(f"SET SESSION {name} = {quote_string(value)}" for name, value in settings):
        duck.execute(connection, text)
