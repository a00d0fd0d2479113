"""What a statement reads, changes and calls, told by DuckDB's own parser.

Promises: nothing is run or bound. What the parser does not tell in a form that is known here is a ProgrammingError
(42501): nothing is taken for harmless because it was not understood.
Leaves to others: what the names mean, and who may use them (`object_checks.py`).
"""

from __future__ import annotations

import json
from dataclasses import field
from typing import Any

from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.dml import Action, ChangeParts
from ...parser.duckdb_tree import name_in, parts_of
from ...parser.names import folded
from ...parser.reader import Piece
from ...storage import duck

Name = tuple[str, ...]
"""A qualified name, as it is written."""

_NODES = frozenset(
    {
        "SELECT_NODE",
        "SET_OPERATION_NODE",
        "RECURSIVE_CTE_NODE",
        "INSERT_QUERY_NODE",
        "UPDATE_QUERY_NODE",
        "DELETE_QUERY_NODE",
    }
)
_BEFORE_CHANGE = "WITH duckraft AS (\n"
_SERIALIZE = "SELECT system.main.json_serialize_sql($1)"


@dataclass(frozen=True, slots=True)
class Call:
    """A call of a function. constants: its arguments that are texts; None for others. is_table: it stands in a FROM."""

    name: Name
    constants: tuple[str | None, ...]
    is_table: bool


@dataclass(slots=True)
class Uses:
    """What statements use. shown: what SHOW and DESCRIBE without a query name."""

    reads: set[Name] = field(default_factory=set)
    inserts: set[Name] = field(default_factory=set)
    updates: set[Name] = field(default_factory=set)
    deletes: set[Name] = field(default_factory=set)
    shown: set[Name] = field(default_factory=set)
    calls: set[Call] = field(default_factory=set)


def uses_of_query(connection: duck.Connection, sql: str, before: int = 0) -> Uses:
    """What a query uses. Raises ProgrammingError for a wrong or unknown one.

    before: how many characters of the text stand before what the user wrote.
    """
    uses = Uses()
    for statement in _parsed(connection, sql, before):
        _walk(statement, frozenset(), uses)
    return uses


def uses_of_change(connection: duck.Connection, sql: str) -> Uses:
    """What an INSERT, UPDATE, DELETE or TRUNCATE uses."""
    # DuckDB's parser gives changes only inside of queries.
    return uses_of_query(connection, f"{_BEFORE_CHANGE}{sql}\n) SELECT 1", len(_BEFORE_CHANGE))


def uses_of_expressions(connection: duck.Connection, sql: str) -> Uses:
    """What a list of expressions uses."""
    return uses_of_query(connection, f"SELECT\n{sql}\n")


def uses_of_merge(connection: duck.Connection, parts: ChangeParts) -> Uses:
    """What a MERGE uses, asked as queries of its pieces."""
    source = "" if parts.source is None else parts.source.text
    looked_at: list[Piece | None] = [parts.condition, parts.returning]
    for clause in parts.clauses:
        looked_at += [clause.condition, clause.message, *clause.values]
    # A text in brackets of its own cannot be more than the expression that it must be.
    expressions = ", ".join(
        f"(\n{piece.text}\n)" for piece in looked_at[:1] + looked_at[2:] if piece is not None
    )
    prefix = parts.prefix.text
    uses = uses_of_query(
        connection, f"{prefix}\nSELECT 1, {expressions or '1'}\nFROM {source or '(SELECT 1)'}\n"
    )
    if parts.returning is not None:
        _add(uses, uses_of_query(connection, f"{prefix}\nSELECT\n{parts.returning.text}\n"))
    uses.reads.add(parts.target)
    for clause in parts.clauses:
        if clause.action is Action.INSERT:
            uses.inserts.add(parts.target)
        elif clause.action is Action.UPDATE:
            uses.updates.add(parts.target)
        elif clause.action is Action.DELETE:
            uses.deletes.add(parts.target)
    return uses


def _add(uses: Uses, other: Uses) -> None:
    for name in Uses.__slots__:
        getattr(uses, name).update(getattr(other, name))


def _parsed(connection: duck.Connection, sql: str, before: int) -> list[Any]:
    found = json.loads(duck.rows(connection, _SERIALIZE, [sql])[0][0])
    if found["error"]:
        message = str(found.get("error_message", ""))
        if found.get("error_type") == "parser":
            place = str(found.get("position", ""))
            position = int(place) - before + 1 if place.isdecimal() else 0
            raise ProgrammingError(message, sqlstate="42601", position=position if position > 0 else None)
        raise unreadable()
    statements = found["statements"]
    if len(statements) != 1:
        raise unreadable()
    return list(statements)


def unreadable() -> ProgrammingError:
    """That a statement cannot be looked into."""
    return ProgrammingError(
        "only superusers can run this statement because the objects that it uses cannot be determined",
        sqlstate="42501",
        hint="Rewrite it as SELECT, INSERT, UPDATE, DELETE or MERGE. For PIVOT, list the values: PIVOT … ON x IN "
        "(…).",
    )


def _walk(value: Any, tables: frozenset[str], uses: Uses) -> None:
    """Go through a part of the tree. tables: the folded names of the common table expressions that it sees."""
    if isinstance(value, list):
        for item in value:
            _walk(item, tables, uses)
        return
    if not isinstance(value, dict):
        return
    kind = value.get("type")
    if isinstance(kind, str) and kind.endswith("_NODE") and kind not in _NODES:
        raise unreadable()
    target = ""
    match kind:
        case "BASE_TABLE":
            name = _name(value)
            if len(name) != 1 or folded(name[0]) not in tables:
                uses.reads.add(name)
        case "SHOW_REF":
            if value.get("query") is None:
                uses.shown.add((str(value.get("show_type")), *name_in(value)))
        case "TABLE_FUNCTION":
            value = value["function"]
            _call(value, uses, is_table=True)
        case "INSERT_QUERY_NODE":
            target = "table_ref"
            _insert(value, uses)
        case "UPDATE_QUERY_NODE" | "DELETE_QUERY_NODE":
            target = "table"
            _change(value, kind, uses)
        case _:
            if value.get("function_name"):
                _call(value, uses, is_table=False)
            elif value.get("class") is None and name_in(value):
                raise unreadable()
    for key, part, seen in parts_of(value, tables):
        if key != target:
            _walk(part, seen, uses)


def _insert(value: dict[str, Any], uses: Uses) -> None:
    name = _name(value)
    uses.inserts.add(name)
    conflict = value.get("on_conflict_info") or {}
    if conflict.get("action_type") in ("UPDATE", "REPLACE"):
        uses.updates.add(name)
    is_renamed = bool((value.get("table_ref") or {}).get("alias"))
    if value.get("returning_list") or _looks_at_rows(conflict, "" if is_renamed else "excluded"):
        uses.reads.add(name)


def _change(value: dict[str, Any], kind: str, uses: Uses) -> None:
    name = _name(value["table"])
    (uses.updates if kind.startswith("UPDATE") else uses.deletes).add(name)
    changes = value.get("set_info") or {}
    looks = (
        value.get("condition"),
        changes.get("condition"),
        value.get("from_table"),
        value.get("using_clauses"),
        value.get("returning_list"),
    )
    if any(looks) or _looks_at_rows(changes):
        uses.reads.add(name)


def _looks_at_rows(part: Any, new: str = "") -> bool:
    """Whether a part of a change names columns of the rows that are there: an error's text can tell what is in them.

    new: the table whose columns are those of the rows that come.
    """
    if isinstance(part, list):
        return any(_looks_at_rows(item, new) for item in part)
    if not isinstance(part, dict):
        return False
    if part.get("class") == "COLUMN_REF":
        return not new or folded(str(part["column_names"][0])) != new
    is_all = part.get("class") in ("STAR", "POSITIONAL_REFERENCE")
    return is_all or any(_looks_at_rows(item, new) for item in part.values())


def _call(value: dict[str, Any], uses: Uses, *, is_table: bool) -> None:
    if not value.get("function_name"):
        raise unreadable()
    arguments = value.get("arguments") or value.get("children") or []
    uses.calls.add(Call(_name(value), tuple(map(_constant, arguments)), is_table))


def _constant(argument: Any) -> str | None:
    expression = argument.get("expression", argument)
    literal = expression.get("literal") if expression.get("class") == "CONSTANT" else None
    if not isinstance(literal, dict) or literal.get("kind") != "STRING":
        return None
    return str(literal.get("text", ""))


def _name(value: dict[str, Any]) -> Name:
    path = name_in(value)
    if not path or not all(path):
        raise unreadable()
    return path
