"""The names of new tables are validated, and type names are qualified for use on a shard."""

from __future__ import annotations

from ...errors import NotSupportedError, ProgrammingError
from ...parser.lexer import significant
from ...types import fold, quote_identifier
from ..default_database import HOME
from ..gateway import Gateway

REPLACEMENT = "\x1freplacement"
"""A table's replacement has the table's name plus this suffix, which no user table may contain."""


def check_name(gateway: Gateway, schema: str, name: str, *, or_replace: bool, old_name: str = "") -> None:
    """Reject a table name that is invalid or taken. With `or_replace`, an existing table may have it, but no view.

    Raises ProgrammingError or NotSupportedError.
    """
    known = gateway.catalog.listed_table(schema, name)
    if known is None and not (schema + name).isascii() and name.lower() != old_name.lower():
        _check_case_variants(gateway, schema, name)
    taken = None
    if not or_replace and known is not None:
        taken = ("Table", "DROP it first, or use CREATE OR REPLACE TABLE or CREATE TABLE IF NOT EXISTS.")
    elif any(view.key == ("VIEW", fold(schema), fold(name)) for view in gateway.catalog.definitions):
        taken = ("View", "Use DROP VIEW first.")
    if taken is not None:
        raise ProgrammingError(
            f'{taken[0]} with name "{name}" already exists!', sqlstate="42P07", hint=taken[1]
        )
    if REPLACEMENT in name:
        raise ProgrammingError("table name cannot contain this control character", sqlstate="42602")
    if not gateway.has_schema(schema):
        raise ProgrammingError(
            f'Schema with name "{schema}" does not exist!',
            sqlstate="3F000",
            hint=f"CREATE SCHEMA {quote_identifier(schema)} first.",
        )


def _check_case_variants(gateway: Gateway, schema: str, name: str) -> None:
    """Refuse a table `ö` beside a table `Ö`, since the WAL names both alike (`catalog/capture.py`)."""
    for table in gateway.catalog.listed_tables():
        if (table.schema.lower(), table.name.lower()) == (schema.lower(), name.lower()):
            raise NotSupportedError(
                f'table name "{schema}.{name}" differs from "{table.schema}.{table.name}" only in case',
                hint="Use a different name.",
            )


def full_type_names(gateway: Gateway, text: str) -> str:
    """Prefix each `schema.type` with the database, since a shard would otherwise look in its own schema."""
    types = {known.key[1:] for known in gateway.catalog.definitions if known.kind == "TYPE"}
    if not types:
        return text
    lexemes = significant(text)
    pieces: list[str] = []
    end = 0
    for index, (schema, dot, name) in enumerate(zip(lexemes, lexemes[1:], lexemes[2:], strict=False)):
        is_whole = index == 0 or lexemes[index - 1].text != "."
        if is_whole and dot.text == "." and (fold(schema.identifier), fold(name.identifier)) in types:
            pieces += [text[end : schema.start], f"{HOME}."]
            end = schema.start
    return "".join([*pieces, text[end:]])
