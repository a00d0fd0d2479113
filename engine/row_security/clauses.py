"""A statement is searched for a table's alias, and for the WHERE clause that filters the table's rows."""

from __future__ import annotations

from ..adapter import duck
from ..errors import ProgrammingError
from ..executor.privileges.uses import uses_of_dml, uses_of_query
from ..lazy import dataclass
from ..parser.duckdb_tree import name_in
from ..parser.lexer import Kind
from ..parser.locks import without_row_locks
from ..parser.reader import Reader
from ..parser.references import BEGINS_QUERY, ENDS_CLAUSE
from ..types import fold

MARKER = "'duckraft condition'"

_AFTER_WHERE = ENDS_CLAUSE - {"WHERE"} | {"RETURNING", "FOR", "SELECT", "CONFLICT", "WHEN", "WITH"}
_SPECIAL_JOINS = frozenset(
    {"ASOF", "POSITIONAL", "SEMI", "ANTI", "NEAREST", "APPROX", "EXACT", "NATURAL", "USING", "TABLESAMPLE"}
    | {"PIVOT", "UNPIVOT"}
)
"""With these keywords, a filter may give different rows before the join than after it."""
_NO_ALIASES = (
    _AFTER_WHERE
    | _SPECIAL_JOINS
    | {"WHERE", "JOIN", "INNER", "LEFT", "RIGHT", "FULL", "CROSS", "ON", "SET", "AT", "TO", "INTO"}
)
_NOT_SIMPLE = (
    BEGINS_QUERY - {"FROM", "WITH"} | _SPECIAL_JOINS | {"JOIN", "HAVING", "QUALIFY", "COLUMNS", "RENAME"}
)
_VALUE_FUNCTIONS = ("current_", "localtime", "session_user")
"""In a WHERE, DuckDB takes a word such as `current_date` for an alias of that name, if there is one."""


@dataclass(frozen=True, slots=True)
class Clauses:
    """These are the clauses around a table name. `previous` is the keyword or symbol before the name."""

    previous: str
    alias: str | None
    where: tuple[int, int] | None = None
    """This is the span of the WHERE clause, or an empty one where it would be. It is None if that is uncertain."""
    condition: str = ""


def clauses_of(reader: Reader, start: int, end: int) -> Clauses:
    """Return the alias and the WHERE clause of the table whose name is between these offsets."""
    lexemes = reader.lexemes
    first = next(at for at, lexeme in enumerate(lexemes) if lexeme.start == start)
    at = next((at for at in range(first, reader.end) if lexemes[at].start >= end), reader.end)
    previous = reader.word(first - 1) or reader.symbol(first - 1)
    alias = lexemes[first - 2].value if previous == ":" else None
    at += (has_as := reader.word(at) == "AS")
    is_name = at < reader.end and lexemes[at].kind in (Kind.WORD, Kind.QUOTED, Kind.STRING)
    if is_name and (has_as or reader.word(at) not in _NO_ALIASES):
        alias, at = lexemes[at].value, at + 1
    if reader.symbol(at) == "(" or any(lexeme.upper in _SPECIAL_JOINS for lexeme in lexemes):
        return Clauses(previous, alias)
    depth, where = reader.depths[first], None
    while at < reader.end and reader.depths[at] >= depth:
        word = reader.word(at) if reader.depths[at] == depth and reader.symbol(at - 1) != "." else ""
        if word in _AFTER_WHERE and reader.word(at + 1) != "TIME":
            break
        where, at = at if word == "WHERE" else where, at + 1
    stop = lexemes[at - 1].end
    if where is None:
        return Clauses(previous, alias, (stop, stop))
    return Clauses(previous, alias, (lexemes[where].start, stop), reader.text[lexemes[where].end : stop])


def may_be_simple(reader: Reader) -> bool:
    """Return whether a text looks like a SELECT, UPDATE or DELETE of one table, without a subquery."""
    return reader.word(0) in ("SELECT", "FROM", "UPDATE", "DELETE") and not any(
        reader.word(at) in _NOT_SIMPLE or (reader.word(at) in BEGINS_QUERY and reader.symbol(at - 1) == "(")
        for at in range(1, reader.end)
    )


def is_simple(connection: duck.Connection, sql: str, verb: str) -> bool:
    """Return whether DuckDB parses SQL as a single-table statement whose only filter is the placeholder `MARKER`.

    Policies can then be added directly to its WHERE clause.
    """
    try:
        if verb in ("UPDATE", "DELETE"):
            node = uses_of_dml(connection, sql).trees[0]["node"]["cte_map"]["map"][0]["value"]["query_node"]
        else:
            node = uses_of_query(connection, without_row_locks(sql)).trees[0]["node"]
    except ProgrammingError:
        return False
    tables = [table for table in (node.get("table"), node.get("from_table")) if table]
    where = node.get("where_clause") or (node.get("set_info") or node).get("condition") or {}
    aliases = [fold(item.get("alias") or "") for item in (*tables, *node.get("select_list", ()))]
    return (
        not any(alias.startswith(_VALUE_FUNCTIONS) or alias == "user" for alias in aliases)
        and [table["type"] for table in tables] == ["BASE_TABLE"]
        and (where.get("literal") or {}).get("text") == MARKER[1:-1]
        and not any(map(node.get, ("having", "qualify", "sample", "using_clauses")))
        and not any(map(tables[0].get, ("column_name_alias", "sample")))
    )


def projected_table(connection: duck.Connection, query: str) -> tuple[str, ...]:
    """Return the name of the single relation whose columns a query selects unchanged, or else an empty tuple."""
    uses = uses_of_query(connection, query)
    node = uses.trees[0]["node"]
    if uses.ctes or node["type"] != "SELECT_NODE" or node["from_table"]["type"] != "BASE_TABLE":
        return ()
    is_plain = all(
        item["class"] in ("COLUMN_REF", "STAR") and not item.get("replace_list")
        for item in node["select_list"]
    )
    return name_in(node["from_table"]) if is_plain else ()
