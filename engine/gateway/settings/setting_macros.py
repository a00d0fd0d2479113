"""`current_setting()` and `duckdb_settings()` also show the settings of `engine/settings.py`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from ...catalog.archive_settings import ArchiveSettings
from ...parser.edits import Edit, edited
from ...parser.lexer import Kind, Lexeme, significant
from ...parser.setting_values import SettingType
from ...settings import SESSION_SETTINGS, Setting
from ...types import Column, fold, quote_string
from .archive_settings import ARCHIVE_SETTINGS

VARIABLE = "duckraft_settings"
"""This variable has the session's values that differ from the defaults, before SQL that `may_read_settings`."""


READER = "duckraft_option"
"""This macro reads one setting. Its name has the same length as `current_setting`, which it replaces."""


READABLE = SESSION_SETTINGS | {
    setting.name: Setting(
        setting.name,
        setting.text(ArchiveSettings()),
        SettingType(setting.takes, lambda value, _: value),
        setting.meaning,
        is_global=True,
    )
    for setting in ARCHIVE_SETTINGS.values()
}
"""These include the archive settings, which the catalog stores and admin commands change."""


def rows_sql(values: Mapping[str, str]) -> str:
    """Return a query for the settings as rows of `duckdb_settings()`, with the values of the session that runs it.

    `values` has the global settings that differ from their defaults.
    """
    listed = ", ".join(
        f"({quote_string(setting.name)}, {quote_string(values.get(setting.name, setting.default))},"
        f" {quote_string(setting.description + ': ' + setting.values.takes)},"
        f" '{'GLOBAL' if setting.is_global else 'LOCAL'}')"
        for setting in READABLE.values()
    )
    return (
        f"SELECT n AS name, coalesce(getvariable('{VARIABLE}')[n], d) AS value, t AS description,"
        f" 'VARCHAR' AS input_type, s AS scope, CAST([] AS VARCHAR[]) AS aliases"
        f" FROM (VALUES {listed}) AS own(n, d, t, s)"
    )


def may_read_settings(sql: str) -> bool:
    """Return whether SQL may read `VARIABLE`. All functions and system tables that do have "setting" in their names."""
    folded = sql.lower()
    return "setting" in folded or READER in folded


def rewrite_current_setting(sql: str) -> str:
    """Return SQL in which each `current_setting('x')` of a duckraft setting calls the macro that reads it.

    No position in the text shifts.
    """
    if "current_setting" not in sql.lower():
        return sql
    lexemes = significant(sql)
    calls = (
        lexeme
        for lexeme, opening, name in zip(lexemes, lexemes[1:], lexemes[2:], strict=False)
        if lexeme.upper == "CURRENT_SETTING" and opening.text == "(" and _names_own_setting(name)
    )
    return edited(sql, (Edit(call.start, call.end, READER) for call in calls))


def as_written(columns: Sequence[Column]) -> tuple[Column, ...]:
    """Restore the user's spelling in the names of result columns that `rewrite_current_setting` has changed."""
    return tuple(replace(column, name=column.name.replace(READER, "current_setting")) for column in columns)


def _names_own_setting(name: Lexeme) -> bool:
    """Return whether a lexeme is a string literal that names one of duckraft's own settings."""
    return name.kind is Kind.STRING and fold(name.text.strip("'")) in READABLE
