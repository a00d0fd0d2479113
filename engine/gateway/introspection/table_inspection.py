"""Statements that inspect one table are rewritten to show the table instead of its gateway view.

- `DESCRIBE t` and `SHOW t`, also in a subquery, show the table as one of its shards has it, with its keys.
- `PRAGMA table_info('t')` and `pragma_table_info('t')` do the same.
- `PRAGMA storage_info('t')` and `pragma_storage_info('t')` show the storage of all its shards.
- `duckdb_table_sample('t')` shows the samples of all its shards.

`user_catalog.py` handles lists of tables, wherever they are read.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from ...catalog.objects import KeyKind, Table
from ...parser.lexer import Lexeme, significant
from ...parser.names import name_at
from ...parser.sequences import unmask_nextval_sql
from ...parser.text_cache import cached_by_text
from ...types import quote_identifier, quote_string
from ..default_database import HOME
from ..gateway import Gateway
from ..shards.names import shard_table, user_table
from ..shards.stub_tables import defining_table

_MENTIONED = re.compile(r"\b(?:desc|describe|show|call|pragma\w*|duckdb_table_sample)\b", re.IGNORECASE)
_DESCRIBES = frozenset({"DESCRIBE", "DESC", "SHOW"})
_TABLE_INFO = {
    "PRAGMA_TABLE_INFO": "pragma_table_info",
    "TABLE_INFO": "table_info",
    "PRAGMA_SHOW": "pragma_show",
}
_STORAGE = {
    "STORAGE_INFO": "pragma_storage_info",
    "PRAGMA_STORAGE_INFO": "pragma_storage_info",
    "DUCKDB_TABLE_SAMPLE": "duckdb_table_sample",
}


Fetch = Callable[[Table, str], str]
"""This fetches the rows of a call such as `pragma_storage_info('t')` from all groups of a distributed table."""


def inspection_sql(gateway: Gateway, sql: str, fetch: Fetch = lambda _, call: call) -> str | None:
    """Rewrite DESCRIBE, `table_info` and the like to show a table instead of its gateway view, or return None."""
    if not _may_inspect(sql):
        return None
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes[:3]]
    if words[:1] == ["SHOW"] and words[1:3] == ["TABLES", "FROM"] and len(lexemes) == 4:
        return f"SHOW TABLES FROM {_schema_or_database(gateway, lexemes[3])}"
    pieces: list[str] = []
    position = 0
    for index in range(len(lexemes)):
        found = _rewrite_describe(gateway, lexemes, index) or _rewrite_call(gateway, lexemes, index, fetch)
        if found is not None:
            start, end, text = found
            pieces += [sql[position:start], text]
            position = end
    return "".join(pieces) + sql[position:] if pieces else None


@cached_by_text
def _may_inspect(sql: str) -> bool:
    """Return whether the SQL has a keyword or function that inspects a table. The DESC of ORDER BY does not count."""
    if _MENTIONED.search(sql) is None:
        return False
    lexemes = significant(sql)
    return any(
        lexeme.upper in _TABLE_INFO or lexeme.upper in _STORAGE or _begins_description(lexemes, index)
        for index, lexeme in enumerate(lexemes)
    )


def _begins_description(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether this lexeme is a DESCRIBE, DESC or SHOW that begins the statement or a subquery."""
    return lexemes[index].upper in _DESCRIBES and (index == 0 or lexemes[index - 1].text == "(")


def _schema_or_database(gateway: Gateway, name: Lexeme) -> str:
    """Qualify a name if it is a schema of this database, and otherwise leave it for DuckDB to resolve."""
    quoted = quote_identifier(name.identifier)
    return f"{HOME}.{quoted}" if gateway.has_schema(name.identifier) else quoted


def _rewrite_describe(gateway: Gateway, lexemes: list[Lexeme], index: int) -> tuple[int, int, str] | None:
    """Return the span of a `DESCRIBE name` statement or subquery at `index`, and its replacement, or None."""
    if not _begins_description(lexemes, index):
        return None
    start = index + 2 if index + 1 < len(lexemes) and lexemes[index + 1].upper == "TABLE" else index + 1
    found = name_at(lexemes, start)
    if found is None or (found[1] < len(lexemes) and lexemes[found[1]].text != ")"):
        return None
    table = gateway.find_listed(found[0])
    if table is None:
        return None
    defined = defining_table(table)
    text = f"DESCRIBE {defined}"
    if gateway.catalog.sequences:
        default = unmask_nextval_sql('"default"')
        text = f'SELECT * REPLACE ({default} AS "default") FROM ({text})'
    if marks := _key_column_sql(gateway, found[0]):
        text = f"SELECT * REPLACE ({marks} AS key) FROM ({text})"
    return lexemes[index].start, lexemes[found[1] - 1].end, text


def _rewrite_call(
    gateway: Gateway, lexemes: list[Lexeme], index: int, fetch: Fetch
) -> tuple[int, int, str] | None:
    """Return the span of a call such as `pragma_table_info('name')` at `index`, and its replacement, or None."""
    word = lexemes[index].upper
    if word not in _TABLE_INFO and word not in _STORAGE:
        return None
    if index + 3 >= len(lexemes) or (lexemes[index + 1].text, lexemes[index + 3].text) != ("(", ")"):
        return None
    name = lexemes[index + 2]
    bare = name.value
    found = name_at(significant(bare), 0)
    text = _replacement(gateway, found[0], word, fetch) if found is not None else None
    if text is None:
        return None
    is_whole = index > 0 and lexemes[index - 1].upper in ("PRAGMA", "CALL")
    # A query must replace the whole PRAGMA or CALL, not just its function.
    if is_whole and text.startswith("("):
        return lexemes[index - 1].start, lexemes[index + 3].end, f"FROM {text}"
    return lexemes[index].start, lexemes[index + 3].end, text


def _replacement(gateway: Gateway, name: tuple[str, ...], word: str, fetch: Fetch) -> str | None:
    """Return SQL that applies `pragma_table_info`, `storage_info` or the like to a table's shards, not its view.

    Return None if `name` is not a duckraft table.
    """
    table = gateway.find_placed(name)
    if table is None:
        return None
    if word in _STORAGE and table.is_distributed:
        return f"(FROM {fetch(table, f'{_STORAGE[word]}({quote_string(user_table(table))})')})"
    if word in _STORAGE:
        shards = [
            f"FROM system.main.{_STORAGE[word]}({quote_string(shard_table(table, number))})"
            for number in range(table.strategy.shard_count)
        ]
        return f"({' UNION ALL '.join(shards)})"
    quoted = quote_string(defining_table(table))
    marks, primary = _key_column_sql(gateway, name), _key_columns(gateway, name, KeyKind.PRIMARY)
    if word == "PRAGMA_SHOW" and marks:
        return f"(SELECT * REPLACE ({marks} AS key) FROM system.main.pragma_show({quoted}))"
    if word == "PRAGMA_SHOW" or not (gateway.catalog.sequences or primary):
        return f"{_TABLE_INFO[word]}({quoted})"
    replaced = (
        f"{unmask_nextval_sql('dflt_value')} AS dflt_value, pk OR name IN {_string_list(primary)} AS pk"
    )
    return f"(SELECT * REPLACE ({replaced}) FROM system.main.pragma_table_info({quoted}))"


def _key_column_sql(gateway: Gateway, name: tuple[str, ...]) -> str:
    """Return SQL for DESCRIBE's `key` column that adds the keys enforced by duckraft, or "" if there are none."""
    primary, unique = (_key_columns(gateway, name, kind) for kind in (KeyKind.PRIMARY, KeyKind.UNIQUE))
    if not primary and not unique:
        return ""
    return (
        f"CASE WHEN column_name IN {_string_list(primary)} THEN 'PRI'"
        f" WHEN key IS NULL AND column_name IN {_string_list(unique)} THEN 'UNI' ELSE key END"
    )


def _key_columns(gateway: Gateway, name: tuple[str, ...], kind: KeyKind) -> list[str]:
    """Return the columns of all of a table's duckraft-enforced keys of this kind, or [] for an unknown table."""
    table = gateway.find_listed(name)
    keys = () if table is None else table.unique_keys
    return [column for key in keys if key.kind is kind for column in key.columns]


def _string_list(names: list[str]) -> str:
    """Return the names as an SQL list of string literals."""
    return f"[{', '.join(map(quote_string, names))}]"
