"""What a statement changes in the definition of a table over groups, and what takes it back.

Leaves to others: running it (`altering.py`). Most of what is wrong with it is said by the first group that is asked.
"""

from __future__ import annotations

from ....catalog.model import GroupedTable
from ....errors import NotSupportedError
from ....gateway.names import check_name
from ....shards.definitions import default_name
from ....sql.classify import StatementKind
from ....sql.constraints import (
    is_of_table,
    items_of,
    unique_in,
)
from ....sql.lexer import Lexeme, significant
from ....sql.names import name_at, object_name
from ....sql.statement import Statement
from ....types import quote_identifier
from ...context import Context
from ...defining.added_unique import item_added
from ...defining.alter import check_alteration, keeps_type
from ...dml.unsteady import unsteady_call


def check(context: Context, one: GroupedTable, statement: Statement) -> None:
    """Refuse what each group would take, and all groups together cannot keep. Raises errors.Error."""
    table, rest = one.table, behind_name(statement.text)
    if (name := renamed_table(statement.text)) is not None and name.lower() != table.name.lower():
        check_name(context.gateway, table.schema, name, or_replace=False)
    if rest and rest[0].upper == "ALTER" and not keeps_type(table, rest):
        check_alteration(context.connections, table, statement.text, rest)
    is_computed = item_added(rest) is not None or any(lexeme.upper == "USING" for lexeme in rest)
    if table.is_reference and is_computed and (call := unsteady_call(rest)) is not None:
        raise NotSupportedError(
            f"{call.text} would return a different value for each replication group's copy of the table",
            hint="Add a column without it, and fill that with UPDATE.",
        )


def undoing(one: GroupedTable, statement: Statement) -> str:
    """The statement that takes a change back; empty for one that a group could not refuse because of its rows."""
    table = one.table
    target = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
    if statement.kind is StatementKind.CREATE_INDEX:
        name = quote_identifier(object_name(statement.text, "INDEX")[-1])
        return f"DROP INDEX IF EXISTS {quote_identifier(table.schema)}.{name}"
    rest = behind_name(statement.text)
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
    rest = behind_name(sql)
    parts = [lexeme for lexeme in rest[1:] if lexeme.upper != "COLUMN" or len(rest) < 5]
    if rest and rest[0].upper == "RENAME" and len(parts) == 3 and parts[1].upper == "TO":
        return parts[0].identifier, parts[2].identifier
    return None


def renamed_table(sql: str) -> str | None:
    """The new name of `RENAME TO new`."""
    rest = behind_name(sql)
    return (
        rest[2].identifier if [one.upper for one in rest[:2]] == ["RENAME", "TO"] and len(rest) == 3 else None
    )


def behind_name(sql: str) -> list[Lexeme]:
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
