"""The system schema and the attached shard databases are protected from users' statements."""

from __future__ import annotations

import re
from pathlib import PurePath

from ...access.roles import BACKUP_ROLE, NO_USER
from ...catalog import objects
from ...catalog.catalogs import CREATOR_ROLE
from ...catalog.sources import INGEST_SCHEMA
from ...errors import ProgrammingError
from ...gateway.default_database import HOME
from ...gateway.introspection.user_catalog import FUNCTIONS
from ...parser.classify import StatementKind
from ...parser.lexer import Kind, Lexeme
from ...parser.names import name_at
from ...parser.statement import Statement
from ...parser.target import start_of_target
from ...settings import SESSION_SETTINGS
from ...types import fold
from .population import SCHEMA

_READING = frozenset(
    {
        StatementKind.QUERY,
        StatementKind.EXPLAIN,
        StatementKind.EXPLAIN_ROUTE,
        StatementKind.SHOW_CATALOG,
        StatementKind.COPY_TO,
        StatementKind.ADVISORY,
        StatementKind.ROW_LOCKS,
        StatementKind.LOCK,
        StatementKind.ADMIN,
        StatementKind.PARTITIONS,
        StatementKind.SUBSCRIBE,
        StatementKind.MATERIALIZED,
        StatementKind.TRANSACTION,
        StatementKind.EMPTY,
    }
)
_BY_NAME = frozenset({StatementKind.DROP, StatementKind.ALTER, StatementKind.COMMENT})
"""With an unqualified name, these statements would reach the macros that shadow DuckDB's catalog functions."""

_SHARD = re.compile(r"(?:__)?duckraft_", re.IGNORECASE)


def check_target(statement: Statement) -> None:
    """Raise ProgrammingError if a statement would modify a system object."""
    if statement.kind in _READING:
        return
    lexemes = statement.lexemes
    for lexeme in lexemes:
        name = lexeme.identifier if lexeme.kind in (Kind.WORD, Kind.QUOTED) else ""
        is_role = statement.kind is StatementKind.ACCESS and fold(name) == BACKUP_ROLE.name
        if (_SHARD.match(name) and fold(name) not in SESSION_SETTINGS and not is_role) or (
            statement.kind is StatementKind.ATTACHMENT and fold(name) == SCHEMA
        ):
            raise _system_object_error(lexeme)
        if (
            statement.kind is StatementKind.ATTACHMENT
            and lexeme.kind is Kind.STRING
            and "AS" not in statement.keywords
            and _SHARD.match(PurePath(lexeme.text[1:-1]).name)
        ):
            # DuckDB would name the database after the file.
            raise _system_object_error(lexeme)
    first = start_of_target(lexemes)
    if statement.kind is StatementKind.ALTER and first < len(lexemes):
        is_home = lexemes[1].upper == "DATABASE" and fold(lexemes[first].identifier) == HOME
        if is_home:  # All objects of the gateway are resolved through this name.
            raise _system_object_error(lexemes[first])
    if statement.object_kind == "TRIGGER":
        first = next((at + 1 for at, lexeme in enumerate(lexemes) if lexeme.upper == "ON"), first)
    found = name_at(lexemes, first)
    if found is None:
        return
    if statement.kind in _BY_NAME and len(found[0]) == 1 and fold(found[0][0]) in FUNCTIONS:
        raise _system_object_error(lexemes[first])
    parts = found[0] if statement.object_kind == "SCHEMA" else found[0][:-1]
    if SCHEMA in (fold(part) for part in parts):
        raise _system_object_error(lexemes[first])


def check_may_create_in(schema: str) -> None:
    """Raise ProgrammingError (42501) if a user would create an object in the schema of views or of ingestion.

    A table there could receive any other table's changed rows, or rejects.
    """
    if fold(schema) in (objects.SCHEMA, INGEST_SCHEMA) and CREATOR_ROLE.get() not in ("", NO_USER):
        raise ProgrammingError(f"permission denied for schema {fold(schema)}", sqlstate="42501")


def _system_object_error(lexeme: Lexeme) -> ProgrammingError:
    """Return the error (42501) for an attempt to modify the system object that a lexeme names."""
    return ProgrammingError(
        f'"{lexeme.identifier}" is a system object and cannot be modified',
        sqlstate="42501",
        hint="System tables are read-only. Modify shards through their tables.",
        position=lexeme.start + 1,
    )
