"""What a statement changes in the definition of a table over groups, and what takes it back.

Leaves to others: running it (`altering.py`). Most of what is wrong with it is said by the first group that is asked.
"""

from __future__ import annotations

from ....catalog.definition import Shape, check_keys
from ....catalog.model import GroupedTable, Table
from ....errors import NotSupportedError
from ....gateway.names import check_name
from ....shards.definitions import default_name
from ....sql.classify import StatementKind
from ....sql.constraints import (
    foreign_keys_in,
    index_clause,
    is_of_table,
    items_of,
    unique_in,
    unique_keys_in,
)
from ....sql.lexer import Lexeme, significant
from ....sql.names import name_at, object_name
from ....sql.statement import Statement
from ....types import INTEGER_TYPES, quote_identifier
from ...context import Context
from ...defining.added_unique import item_added
from ...defining.alter import check_draws
from ...defining.foreign_keys import check_within_group
from ..changes.copies import check_steady


def check(context: Context, one: GroupedTable, statement: Statement) -> None:
    """Refuse what each group would take, and all groups together cannot keep. Raises errors.Error."""
    table, rest = one.table, _behind_name(statement.text)
    if (name := renamed_table(statement.text)) is not None and name.lower() != table.name.lower():
        check_name(context.gateway, table.schema, name, or_replace=False)
    if rest and rest[0].upper == "ALTER":
        check_draws(context.connections, statement.text, rest)
    keys: tuple[tuple[str, ...], ...] = ()
    if statement.kind is StatementKind.CREATE_INDEX:
        lexemes = significant(statement.text)
        clause = index_clause(statement.text, lexemes)
        if clause is not None and "UNIQUE" in (lexeme.upper for lexeme in lexemes[:3]):
            keys = (clause.columns,)
            if clause.condition:
                raise _not_over_groups("a partial unique index")
    elif statement.kind is StatementKind.ALTER and _retypes_integer_key(table, rest):
        raise _not_over_groups("the type of its shard key changed")
    elif statement.kind is StatementKind.ALTER and (item := item_added(rest)) is not None:
        keys = tuple(key for key in (_unique_key(item),) if key)
        if any(key.deferrable for key in unique_keys_in(item)):
            raise _not_over_groups("a deferrable unique key")
        if table.is_reference:
            check_steady(statement.text)
        else:
            check_within_group(table, list(foreign_keys_in(item)))
    elif table.is_reference and any(lexeme.upper == "USING" for lexeme in rest):
        check_steady(statement.text)
    check_keys(Shape((), (), keys), table.strategy, None)


def _retypes_integer_key(table: Table, rest: list[Lexeme]) -> bool:
    """Each group would take that, and the strategy over all of them keep the old type."""
    words, named = [lexeme.upper for lexeme in rest], {lexeme.identifier.lower() for lexeme in rest[1:3]}
    is_key = any(key.name.lower() in named and key.type in INTEGER_TYPES for key in table.strategy.key)
    return words[:1] == ["ALTER"] and "TYPE" in words and is_key


def _not_over_groups(what: str) -> NotSupportedError:
    return NotSupportedError(
        f"a distributed table cannot have {what}", hint="Use a table ON ALL NODES instead."
    )


def undoing(one: GroupedTable, statement: Statement) -> str:
    """The statement that takes a change back; empty for one that a group could not refuse because of its rows."""
    table = one.table
    target = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
    if statement.kind is StatementKind.CREATE_INDEX:
        name = quote_identifier(object_name(statement.text, "INDEX")[-1])
        return f"DROP INDEX IF EXISTS {quote_identifier(table.schema)}.{name}"
    rest = _behind_name(statement.text)
    if statement.kind is not StatementKind.ALTER or not rest:
        return ""
    if item := item_added(rest):
        if not is_of_table(item):
            return f"ALTER TABLE {target} DROP COLUMN IF EXISTS {quote_identifier(item[0].identifier)}"
        is_named = item[0].upper == "CONSTRAINT" and len(item) > 1
        kind = next((word for word in ("PRIMARY", "UNIQUE") if word in (one.upper for one in item)), "CHECK")
        kind = "PRIMARY KEY" if kind == "PRIMARY" else kind
        name = item[1].identifier if is_named else default_name(table.name, kind, _unique_key(item))
        return f"ALTER TABLE {target} DROP CONSTRAINT IF EXISTS {quote_identifier(name)}"
    words = [lexeme.upper for lexeme in rest]
    if words[0] != "ALTER":
        return ""
    at = 2 if words[1] == "COLUMN" else 1
    column = quote_identifier(rest[at].identifier)
    if words[at + 1 : at + 4] == ["SET", "NOT", "NULL"]:
        return f"ALTER TABLE {target} ALTER {column} DROP NOT NULL"
    if "TYPE" in words[at + 1 : at + 4]:
        known = {known.name.lower(): known.type for known in table.columns}
        kind = known.get(rest[at].identifier.lower(), "")
        return f"ALTER TABLE {target} ALTER {column} TYPE {kind}" if kind else ""
    return ""


def renamed_column(sql: str) -> tuple[str, str] | None:
    """(old, new) of `RENAME [COLUMN] old TO new`."""
    rest = _behind_name(sql)
    parts = [lexeme for lexeme in rest[1:] if lexeme.upper != "COLUMN" or len(rest) < 5]
    if rest and rest[0].upper == "RENAME" and len(parts) == 3 and parts[1].upper == "TO":
        return parts[0].identifier, parts[2].identifier
    return None


def renamed_table(sql: str) -> str | None:
    """The new name of `RENAME TO new`."""
    rest = _behind_name(sql)
    return (
        rest[2].identifier if [one.upper for one in rest[:2]] == ["RENAME", "TO"] and len(rest) == 3 else None
    )


def _behind_name(sql: str) -> list[Lexeme]:
    """What stands behind the table's name in an ALTER TABLE; nothing of other statements."""
    lexemes = [lexeme for lexeme in significant(sql) if lexeme.text != ";"]
    words = [lexeme.upper for lexeme in lexemes[:4]]
    if words[:2] != ["ALTER", "TABLE"]:
        return []
    found = name_at(lexemes, 4 if words[2:] == ["IF", "EXISTS"] else 2)
    return [] if found is None else lexemes[found[1] :]


def _unique_key(item: list[Lexeme]) -> tuple[str, ...]:
    """The columns that what is added keeps unique; none for what keeps nothing so."""
    words = [lexeme.upper for lexeme in item]
    if "PRIMARY" in words:
        if not is_of_table(item):
            return (item[0].identifier,)
        opening = next((at for at, lexeme in enumerate(item) if lexeme.text == "("), len(item))
        return tuple(part[0].identifier for part in items_of(item[opening:]) if part)
    clause = unique_in(item)
    return () if clause is None else tuple(clause.columns)
