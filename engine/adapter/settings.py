"""The DuckDB settings that affect a statement's meaning are pinned, so that replay gives the same result.

After `apply_baseline`, a connection has the baseline values in `BASELINE`, wherever and whenever it was opened.
`parser/determinism.py` decides which statements depend on them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from ..types import quote_string
from . import duck

BASELINE = {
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
"""Operations without settings of their own run with these baseline values."""

_TIME = frozenset({"TimeZone", "Calendar"})
_SYNONYMS = {"Etc/UTC": "UTC", "ASCENDING": "ASC"}
_PER_STATEMENT_SETTINGS = re.compile(r"arrow|progress_bar|profil|_known_extensions|^search_path$|^schema$")
"""duckraft changes these settings on a connection as each statement requires."""

Settings = tuple[tuple[str, str], ...]
"""Settings are (name, value) pairs of strings."""


def apply_baseline(connection: duck.Connection) -> None:
    """Set a connection's result-affecting settings to the fixed values that replay assumes. Raises errors.Error."""
    _set(connection, BASELINE.items())


def current_overrides(connection: duck.Connection) -> Settings:
    """Return (name, value) for a connection's settings that differ from the defaults that WAL replay assumes.

    This takes 0.4 ms. Raises errors.Error.
    """
    listed = ", ".join(
        f"CAST(system.main.current_setting({quote_string(name)}) AS VARCHAR)" for name in BASELINE
    )
    values = duck.rows(connection, f"SELECT {listed}")[0]
    return tuple(
        (name, value)
        for (name, baseline), value in zip(BASELINE.items(), values, strict=True)
        if _SYNONYMS.get(value, value) != baseline
    )


def current_value(connection: duck.Connection, name: str) -> str | None:
    """Return the value of a connection's setting as text. Raises errors.Error."""
    ((value,),) = duck.rows(connection, "SELECT CAST(system.main.current_setting(?) AS VARCHAR)", [name])
    return None if value is None else str(value)


def current_time_zone(connection: duck.Connection) -> str:
    """Return the name of a connection's time zone. Raises errors.Error."""
    return str(current_value(connection, "TimeZone"))


def digest(connection: duck.Connection) -> str:
    """Return a SHA-256 of a connection's settings, to test that a query means the same on two. Raises errors.Error."""
    import hashlib  # Imported lazily: it loads OpenSSL.

    listed = duck.rows(connection, "SELECT name, value FROM system.main.duckdb_settings() ORDER BY name ASC")
    values = [pair for pair in listed if _PER_STATEMENT_SETTINGS.search(pair[0]) is None]
    return hashlib.sha256(repr((values, current_overrides(connection))).encode()).hexdigest()


def without_time(settings: Settings) -> Settings:
    """Drop the time zone and calendar, for a statement that uses no type with a time zone."""
    return tuple((name, value) for name, value in settings if name not in _TIME)


def for_tables(settings: Settings) -> Settings:
    """Return the settings without `old_implicit_casting`, since every connection must rebind a table's constraints."""
    return tuple((name, value) for name, value in settings if name != "old_implicit_casting")


@contextmanager
def overridden(connection: duck.Connection, settings: Settings, before: Settings = ()) -> Iterator[None]:
    """Give a connection a logged statement's DuckDB settings inside the block, and then restore its own.

    `settings` and its own, `before`, are differences from `BASELINE`. If the block raises, the caller must restore
    them, because DuckDB cannot change settings in a failed transaction.
    """
    if settings in (before, without_time(before)):
        yield
        return
    switch_overrides(connection, settings, before)
    yield
    switch_overrides(connection, before, settings)


def switch_overrides(connection: duck.Connection, settings: Settings, before: Settings) -> None:
    """Switch a connection from the setting overrides `before` to `settings`, resetting dropped ones to the baseline."""
    wanted, found = dict(settings), dict(before)
    _set(
        connection,
        [
            (name, wanted.get(name, default))
            for name, default in BASELINE.items()
            if wanted.get(name) != found.get(name)
        ],
    )


def restore_overrides(connection: duck.Connection, before: Settings) -> None:
    """Reapply a connection's own non-default settings, after a statement that overrode them was rolled back."""
    _set(connection, before)


def _set(connection: duck.Connection, settings: Iterable[tuple[str, str]]) -> None:
    """Apply (name, value) pairs to a connection with SET SESSION, in a single call."""
    if text := ";".join(f"SET SESSION {name} = {quote_string(value)}" for name, value in settings):
        duck.execute(connection, text)
