"""Finds what a statement reads, writes and calls, with DuckDB's own parser.

Nothing is run or bound. Parser output in an unknown form raises ProgrammingError (42501), so nothing passes as harmless
because it was not understood. `object_checks.py` resolves the names and checks the privileges.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import field
from typing import Any

from ...access.privileges import TablePrivilege
from ...access.roles import Object
from ...adapter import duck
from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.bodies import view_body
from ...parser.dml import Action, DmlParts
from ...parser.duckdb_tree import name_in, scoped_children
from ...parser.reader import Piece
from ...types import fold, quote_identifier

Name = tuple[str, ...]
"""A `Name` has the parts of a qualified name as they were written."""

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
_DML_PREFIX = "WITH duckraft AS (\n"
_SERIALIZE = "SELECT system.main.json_serialize_sql($1)"


@dataclass(frozen=True, slots=True)
class Call:
    """A `Call` describes a function call.

    `constants` has each argument that is a string literal, and None for any other. `is_table` marks a call in FROM.
    """

    name: Name
    constants: tuple[str | None, ...]
    is_table: bool


@dataclass(slots=True)
class Uses:
    """This lists the objects that a statement uses. `shown` has the targets of SHOW and DESCRIBE without a query."""

    reads: set[Name] = field(default_factory=set)
    inserts: set[Name] = field(default_factory=set)
    updates: set[Name] = field(default_factory=set)
    deletes: set[Name] = field(default_factory=set)
    shown: set[Name] = field(default_factory=set)
    calls: set[Call] = field(default_factory=set)
    inspected: set[Name] = field(default_factory=set)
    """An INSERT or MERGE reads columns of these targets."""
    changes: list[tuple[Name, str, Any]] = field(default_factory=list)
    """Each UPDATE and DELETE is listed with its target, the target's alias, and the clauses that may read it."""
    assigned: set[tuple[Name, TablePrivilege, str | None]] = field(default_factory=set)
    """A write gives values to these columns. None stands for all."""
    ctes: set[str] = field(default_factory=set)
    trees: list[Any] = field(default_factory=list)


@dataclass(slots=True)
class Trace:
    """A `Trace` collects what a role's statement uses, also through views and macros, during its privilege check."""

    role: str
    relations: set[tuple[str, Object, TablePrivilege]] = field(default_factory=set)
    """Each relation is listed with the role as which it is used, and the privilege needed."""
    protected: set[Object] = field(default_factory=set)
    """The policies of these tables apply, and these views are security barriers."""
    inspected: set[Object] = field(default_factory=set)
    functions: set[str] = field(default_factory=set)
    ctes: set[str] = field(default_factory=set)
    statistics_calls: set[tuple[str, str]] = field(default_factory=set)
    """Each function that reads statistics is listed after the role that calls it."""
    filtered_sources: set[str] = field(default_factory=set)
    """The role may see only a part of these files and system relations."""
    locks_rows: bool = False
    returns_rows: bool = False


def uses_of_query(connection: duck.Connection, sql: str, before: int = 0) -> Uses:
    """Return the relations and functions that a query reads, writes and calls, according to DuckDB's parser.

    `before` is the number of characters that precede the user's own text. Raises ProgrammingError if the query is
    invalid or cannot be analyzed.
    """
    uses = Uses(trees=_parsed(connection, sql, before))
    _walk(uses.trees, frozenset(), uses)
    return uses


def uses_of_dml(connection: duck.Connection, sql: str) -> Uses:
    """Return the relations and functions that an INSERT, UPDATE, DELETE or TRUNCATE reads, writes and calls."""
    # DuckDB serializes DML only inside a query.
    return uses_of_query(connection, f"{_DML_PREFIX}{sql}\n) SELECT 1", len(_DML_PREFIX))


def uses_of_expressions(connection: duck.Connection, sql: str) -> Uses:
    """Return the relations that a list of expressions reads, and the functions that it calls."""
    return uses_of_query(connection, f"SELECT\n{sql}\n")


def uses_of_merge(connection: duck.Connection, parts: DmlParts) -> Uses:
    """Return the relations and functions that a MERGE reads, writes and calls, from queries built of its clauses."""
    source = "" if parts.source is None else parts.source.text
    pieces: list[Piece | None] = [parts.condition, parts.returning]
    for clause in parts.clauses:
        pieces += [clause.condition, clause.message, *clause.values]
    # Parenthesize each piece, so that it cannot parse as more than an expression.
    expressions = ", ".join(f"(\n{piece.text}\n)" for piece in pieces[:1] + pieces[2:] if piece is not None)
    target = f"{'.'.join(map(quote_identifier, parts.target))} AS {quote_identifier(parts.alias or parts.target[-1])}"
    listed = ", ".join(f"\n{piece.text}\n" for piece in (parts.using, parts.returning) if piece is not None)
    uses = uses_of_query(
        connection,
        f"{parts.prefix.text}\nSELECT 1, {expressions or '1'}, {listed or '1'}"
        f" FROM {target}, {source or '(SELECT 1)'}\n",
    )
    uses.reads.add(parts.target)
    uses.inspected.add(parts.target)
    if any(clause.star is not None for clause in parts.clauses):
        uses.trees += uses_of_query(connection, f"SELECT * FROM {source}\n").trees
    for clause in parts.clauses:
        if clause.action is Action.INSERT:
            uses.inserts.add(parts.target)
            _assign(uses, parts.target, TablePrivilege.INSERT, clause.columns)
        elif clause.action is Action.UPDATE:
            uses.updates.add(parts.target)
            _assign(uses, parts.target, TablePrivilege.UPDATE, clause.columns)
        elif clause.action is Action.DELETE:
            uses.deletes.add(parts.target)
    return uses


def _assign(uses: Uses, table: Name, privilege: TablePrivilege, columns: Sequence[str] | None) -> None:
    """Record in `uses` that a write gives values to these columns of a table, or to all if none are listed."""
    names: list[str | None] = [fold(name) for name in columns or ()]
    uses.assigned.update((table, privilege, name) for name in names or [None])


def _parsed(connection: duck.Connection, sql: str, before: int) -> list[Any]:
    """Return a list with DuckDB's syntax tree of a query. Raises ProgrammingError unless it is one valid query."""
    found = json.loads(duck.rows(connection, _SERIALIZE, [sql])[0][0])
    if found["error"]:
        message = str(found.get("error_message", ""))
        if found.get("error_type") == "parser":
            place = str(found.get("position", ""))
            position = int(place) - before + 1 if place.isdecimal() else 0
            raise ProgrammingError(message, sqlstate="42601", position=position if position > 0 else None)
        raise unanalyzable_error()
    statements = found["statements"]
    if len(statements) != 1:
        raise unanalyzable_error()
    return list(statements)


def unanalyzable_error() -> ProgrammingError:
    """Return the error (42501) for a statement that cannot be analyzed."""
    return ProgrammingError(
        "only superusers can run this statement because the objects that it uses cannot be determined",
        sqlstate="42501",
        hint="Rewrite it as SELECT, INSERT, UPDATE, DELETE or MERGE. For PIVOT, list the values: PIVOT … ON x IN "
        "(…).",
    )


def _walk(value: Any, tables: frozenset[str], uses: Uses) -> None:
    """Add the relations and functions in a syntax subtree to `uses`. `tables` has the folded CTE names in scope."""
    if isinstance(value, list):
        for item in value:
            _walk(item, tables, uses)
        return
    if not isinstance(value, dict):
        return
    kind = value.get("type")
    if isinstance(kind, str) and kind.endswith("_NODE") and kind not in _NODES:
        raise unanalyzable_error()
    target = ""
    match kind:
        case "BASE_TABLE":
            name = _name(value)
            if len(name) != 1 or fold(name[0]) not in tables:
                uses.reads.add(name)
        case "SHOW_REF":
            if value.get("query") is None:
                uses.shown.add((str(value.get("show_type")), *name_in(value)))
        case "TABLE_FUNCTION":
            value = value["function"]
            _add_call(value, uses, is_table=True)
        case "INSERT_QUERY_NODE":
            target = "table_ref"
            _add_insert(value, uses)
        case "UPDATE_QUERY_NODE" | "DELETE_QUERY_NODE":
            target = "table"
            _add_update_or_delete(value, kind, uses)
        case _:
            if value.get("function_name"):
                _add_call(value, uses, is_table=False)
            elif value.get("class") is None and name_in(value):
                raise unanalyzable_error()
    for key, part, seen in scoped_children(value, tables):
        uses.ctes |= seen
        if key != target:
            _walk(part, seen, uses)


def _add_insert(value: dict[str, Any], uses: Uses) -> None:
    """Add an INSERT's target to `uses`, also as updated or read if ON CONFLICT or RETURNING does so."""
    name = _name(value)
    uses.inserts.add(name)
    _assign(uses, name, TablePrivilege.INSERT, value.get("columns"))
    conflict = value.get("on_conflict_info") or {}
    if conflict.get("action_type") in ("UPDATE", "REPLACE"):
        uses.updates.add(name)
        _assign(uses, name, TablePrivilege.UPDATE, (conflict.get("set_info") or value).get("columns"))
    if (
        name in uses.updates
        or conflict.get("indexed_columns")
        or _reads_existing_rows(value.get("returning_list"))
    ):
        uses.inspected.add(name)
    is_renamed = bool((value.get("table_ref") or {}).get("alias"))
    if value.get("returning_list") or _reads_existing_rows(conflict, "" if is_renamed else "excluded"):
        uses.reads.add(name)


def _add_update_or_delete(value: dict[str, Any], kind: str, uses: Uses) -> None:
    """Add the target of an UPDATE or DELETE to `uses`, also as read if the statement examines its rows."""
    name = _name(value["table"])
    (uses.updates if kind.startswith("UPDATE") else uses.deletes).add(name)
    changes = value.get("set_info") or {}
    read_clauses = (
        value.get("condition"),
        changes.get("condition"),
        value.get("from_table"),
        value.get("using_clauses"),
        value.get("returning_list"),
    )
    if changes:
        _assign(uses, name, TablePrivilege.UPDATE, changes.get("columns"))
    if _reads_existing_rows([*read_clauses, changes]):
        uses.changes.append((name, fold(value["table"].get("alias") or name[-1]), [*read_clauses, changes]))
    if any(read_clauses) or _reads_existing_rows(changes):
        uses.reads.add(name)


def _reads_existing_rows(part: Any, new: str = "") -> bool:
    """Return whether part of a write references columns of existing rows, whose values an error message could leak.

    `new` is the name that qualifies the columns of the incoming rows.
    """
    if isinstance(part, list):
        return any(_reads_existing_rows(item, new) for item in part)
    if not isinstance(part, dict):
        return False
    if part.get("class") == "COLUMN_REF":
        return not new or fold(str(part["column_names"][0])) != new
    receiver = name_in(part)[:-1] if part.get("function_name") else ()  # `a.f()` may mean `f(a)`.
    if receiver and fold(receiver[0]) != new and receiver not in (("main",), ("system", "main")):
        return True
    is_all = part.get("class") in ("STAR", "POSITIONAL_REFERENCE")
    return is_all or any(_reads_existing_rows(item, new) for item in part.values())


def _add_call(value: dict[str, Any], uses: Uses, *, is_table: bool) -> None:
    """Add a function call to `uses`, with its string literal arguments."""
    if not value.get("function_name"):
        raise unanalyzable_error()
    arguments = value.get("arguments") or value.get("children") or []
    uses.calls.add(Call(_name(value), tuple(map(_constant, arguments)), is_table))


def _constant(argument: Any) -> str | None:
    """Return the text of an argument that is a string literal, or None for any other."""
    expression = argument.get("expression", argument)
    literal = expression.get("literal") if expression.get("class") == "CONSTANT" else None
    if not isinstance(literal, dict) or literal.get("kind") != "STRING":
        return None
    return str(literal.get("text", ""))


def _name(value: dict[str, Any]) -> Name:
    """Return the qualified name in a syntax node. Raises ProgrammingError if it is missing or has an empty part."""
    path = name_in(value)
    if not path or not all(path):
        raise unanalyzable_error()
    return path


def query_of_view(text: str) -> str:
    """Return the query of a CREATE VIEW statement."""
    body = view_body(text)
    if body is None:
        raise unanalyzable_error()
    return text[body.start : body.end]
