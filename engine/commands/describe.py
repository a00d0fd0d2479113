"""A statement's parameter types and result columns are determined without running it.

A parameter has the type that its context requires. If that is ambiguous, it has its declared type or, failing that, the
first of a few candidates that DuckDB accepts. Such a parameter is cast in the returned SQL, so that the description
holds for every value. If only running the statement would reveal its columns, `columns` is None.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from ..access import file_guard
from ..adapter import duck
from ..admin.system_tables.population import fill_system_tables
from ..cache import BoundedCache
from ..dml.keys.bindable_sql import bindable
from ..errors import Error, ProgrammingError, QueryCanceledError
from ..executor.context import Context
from ..executor.privileges import permission
from ..executor.queries.row_numbers import with_rowids
from ..gateway.catalog_cache import per_catalog_version
from ..gateway.gateway import Gateway
from ..lazy import dataclass
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.declared_types import with_more_decimals
from ..parser.edits import with_parameters_replaced
from ..parser.fingerprint import number_parameters
from ..parser.lexer import Kind, scan, significant
from ..parser.locks import LockResource, without_row_locks
from ..parser.returning import has_queried_returning, returning_query, split_returning
from ..parser.statement import Statement
from ..parser.uniform_rows import collapse_uniform_rows
from ..parser.writable_ctes import as_queries, find_writable_ctes, prepend_ctes
from ..types import Column
from .locks import TOKEN
from .prepared_statements import shard_of_target

QUERIES = frozenset({StatementKind.QUERY, StatementKind.ROW_LOCKS})
_KINDS_WITHOUT_ROWS = frozenset(StatementKind) - {
    StatementKind.EXPLAIN,
    StatementKind.EXPLAIN_ROUTE,
    StatementKind.SHOW_CATALOG,
    StatementKind.PREPARED,
    StatementKind.ADVISORY,
    StatementKind.CHECKPOINT,
    StatementKind.SETTING,
}
"""Apart from queries and DML, these kinds return no rows."""

_MAX_PARAMETERS = 65_535
"""PostgreSQL's protocol counts parameters in two bytes."""
_DIGITS = len(str(_MAX_PARAMETERS))
_CANDIDATES = ("VARCHAR", "BIGINT", "DOUBLE", "TIMESTAMP", "INTERVAL", "VARCHAR[]", "BIGINT[]")
"""These types are tried for a parameter whose type is neither declared nor inferred."""

_CAST_TO_TEXT = re.compile(r"\$\d+::(?:varchar|text)\b(?!\s*\[|\s+array\b)", re.IGNORECASE)
_UNNESTED = re.compile(r"(?i)\bunnest\s*\(\s*((?:\$\d+|\(\$\d+\))\s*::[\w\s.\"]+(?:\([\d\s,]+\))?\[\])")
_WITH_ANY = re.compile(r"\b(?:any|all|some)\s*\(\s*[$]", re.IGNORECASE)
_DESCRIBABLE = frozenset({"SELECT", "WITH", "FROM", "VALUES", "TABLE", "("})
"""DESCRIBE accepts queries that begin with these words, but not others such as SHOW and CALL."""

_MAX_CACHED_LENGTH = 10_000
"""Descriptions of longer statements are not cached."""


@dataclass(frozen=True, slots=True)
class Described:
    """This describes a statement before it runs.

    `sql` is the text to run, with numbered parameters, and `parameters` holds their DuckDB types. `columns` is empty if
    the statement returns no rows, and None if they are unknown until it runs.
    """

    sql: str
    kind: StatementKind
    parameters: tuple[str, ...]
    columns: tuple[Column, ...] | None


class Descriptions(BoundedCache[Hashable, Described]):
    """The sessions of a database share this cache."""

    def __init__(self, size: int = 4096) -> None:
        super().__init__(size)

    def keep(self, key: Hashable, described: Described) -> None:
        """Cache a statement's parameter types and columns, unless it is long or is PREPARE, EXECUTE or DEALLOCATE."""
        if len(described.sql) <= _MAX_CACHED_LENGTH and described.kind is not StatementKind.PREPARED:
            self[key] = described


def parameter_count(sql: str) -> int:
    """Return the highest parameter number (`$1`, `$2`, …) in `sql`.

    Raises ProgrammingError for named parameters, and for numbers that no client can send a value for.
    """
    return max(_parameter_numbers(sql), default=0)


def describe(context: Context, sql: str, declared: Sequence[str | None] = ()) -> Described:
    """Describe the parameters and columns of the single statement in `sql`.

    `declared` holds the known DuckDB types of the parameters in order, with None for unknown ones. Raises errors.Error
    if the statement could not run.
    """
    statement = Statement(sql).numbered
    text, kind = statement.text, statement.kind
    count = max(parameter_count(text), len(declared))
    known = [*declared, *[None] * (count - len(declared))]
    if kind not in QUERIES | ROW_WRITES:
        return Described(
            text,
            kind,
            tuple(type_name or "VARCHAR" for type_name in known),
            _utility_columns(context, statement),
        )
    if kind in ROW_WRITES and statement.has_queried_returning:
        return _describe_with_query(context, statement, known)
    _infer_from_dml_ctes(context, text, known)
    asked = _bindable(context, text, kind)
    with binding_connection(context, asked, kind) as connection:
        joined = _infer_blob_operands(connection, asked) if None in known else {}
        joined = {number: type_name for number, type_name in joined.items() if known[number - 1] is None}
        asked = _with_casts(asked, joined)
        inferred = _all_inferred(connection, asked) if count else {}
        for number, array in _infer_array_types(connection, asked).items() if count else ():
            known[number - 1] = known[number - 1] or array
        types, cast = _resolve_types(connection, asked, known, inferred)
        columns = _columns(connection, asked, kind, types)
    return Described(_with_casts(text, cast | joined), kind, types, columns)


def _describe_with_query(context: Context, statement: Statement, known: list[str | None]) -> Described:
    """Describe a write and its RETURNING list apart, since DuckDB cannot bind them together."""
    head, listed = statement.head_and_returning
    write = describe(context, head, known)
    for number in _parameter_numbers(head):
        known[number - 1] = write.parameters[number - 1]
    query = describe(context, returning_query(statement.text) or "", known)
    casts = {number: query.parameters[number - 1] for number in _parameter_numbers(listed or "")}
    sql = f"{write.sql} RETURNING {_with_casts(listed or '', casts)}"
    return Described(sql, statement.kind, query.parameters, query.columns)


def _infer_from_dml_ctes(context: Context, sql: str, known: list[str | None]) -> None:
    """Put the types of the parameters of the DML in a WITH clause into `known`."""
    for cte in find_writable_ctes(sql):
        if cte.is_at_top:
            change = sql[cte.start : cte.end]
            types = describe(context, prepend_ctes(cte.before, change), known).parameters
            for number in _parameter_numbers(change):
                known[number - 1] = types[number - 1]


def infer_parameter_types(context: Context, sql: str) -> dict[int, str]:
    """Return the DuckDB types that a query or DML requires of its parameters, by number.

    Ambiguous parameters are omitted. Raises errors.Error if the target table does not exist.
    """
    sql = number_parameters(sql)
    kind = Statement(sql).kind
    if kind not in QUERIES | ROW_WRITES:
        return {}
    asked = _bindable(context, sql, kind)
    with binding_connection(context, asked, kind) as connection:
        asked = _with_casts(asked, _infer_blob_operands(connection, asked))
        return _all_inferred(connection, asked)


def binder_errors(context: Context, sql: str) -> Iterator[str]:
    """Yield DuckDB's binder error message, or "" if none, for each DML in a WITH clause and then the statement.

    Raises errors.Error.
    """
    for asked, kind in _bindable_parts(context, sql):
        with binding_connection(context, asked, kind) as connection:
            serialized = duck.rows(
                connection, "SELECT system.main.json_serialize_plan(?::VARCHAR) ->> 'error_message'", [asked]
            )
        yield serialized[0][0] or ""


def bound_plans(context: Context, sql: str) -> Iterator[dict[str, Any] | None]:
    """Yield DuckDB's plan, or None if it has none, for each DML in a WITH clause and then the statement.

    Raises errors.Error.
    """
    for asked, kind in _bindable_parts(context, sql):
        with binding_connection(context, asked, kind) as connection:
            plan = _plan(connection, asked)
        yield plan


def _bindable_parts(context: Context, sql: str) -> Iterator[tuple[str, StatementKind]]:
    """Yield bindable SQL and its kind for each DML in a WITH clause, and then for the query or DML itself."""
    for cte in find_writable_ctes(sql):
        if cte.is_at_top:
            yield from _bindable_parts(context, prepend_ctes(cte.before, sql[cte.start : cte.end]))
    kind = Statement(sql).kind
    if kind in QUERIES | ROW_WRITES:
        yield _bindable(context, sql, kind), kind
    if kind in ROW_WRITES and has_queried_returning(sql):
        yield _bindable(context, returning_query(sql) or "", StatementKind.QUERY), StatementKind.QUERY


def _bindable(context: Context, sql: str, kind: StatementKind) -> str:
    """Return SQL with the same parameters and columns that DuckDB can bind, except for a queried RETURNING list."""
    fill_system_tables(context.gateway, sql)
    if kind in ROW_WRITES and has_queried_returning(sql):
        sql = split_returning(sql)[0]
    asked = as_queries(without_row_locks(sql))
    if kind in QUERIES:
        asked = with_rowids(context, asked)
    asked = bindable(context, asked, kind)
    if Statement(sql).may_read_text_files:
        from .files.input_files import with_readable_files

        asked = with_readable_files(context, asked)
    return asked


def _utility_columns(context: Context, statement: Statement) -> tuple[Column, ...] | None:
    """Return a utility statement's columns, or None if it must be run to find out, which is then safe."""
    text, kind = statement.text, statement.kind
    match kind:
        case StatementKind.ADMIN:
            from ..admin import registry  # Imported lazily: no other statement needs it.

            return registry.columns_of(text)
        case StatementKind.EXPLAIN:
            return (Column("plan", "JSON" if statement.explain.format == "json" else "VARCHAR"),)
        case StatementKind.ADVISORY:
            call = statement.advisory
            return None if call is None else (call.result,)
        case StatementKind.LOCK:
            lock = statement.lock
            return (TOKEN,) if isinstance(lock, LockResource) and lock.ttl_ms is not None else ()
        case StatementKind.PREPARED:
            return _prepared_columns(context, statement)
    return () if kind in _KINDS_WITHOUT_ROWS else None


def _prepared_columns(context: Context, statement: Statement) -> tuple[Column, ...] | None:
    """Return the columns of the statement that EXECUTE runs. PREPARE and DEALLOCATE have none."""
    prepared = context.session.prepared.get(statement.executed_name)
    if prepared is None:
        return ()
    return describe(context, _with_numbers(prepared.sql, prepared.parameters)).columns


def _with_numbers(sql: str, parameters: Sequence[str]) -> str:
    """Replace each parameter, which may be named, with its number."""
    return with_parameters_replaced(sql, lambda name: f"${parameters.index(name) + 1}")


def _is_number(name: str) -> bool:
    """Return whether a parameter is numbered. Non-ASCII digits count as a name."""
    return name.isascii() and name.isdigit()


def _parameter_numbers(sql: str) -> set[int]:
    """Return the numbers of the parameters in `sql`."""
    found: set[int] = set()
    for lexeme in scan(sql):
        if lexeme.kind is not Kind.PARAMETER or lexeme.text == "?":
            continue
        name, position = lexeme.text[1:], lexeme.start + 1
        if not _is_number(name):
            raise ProgrammingError(
                f"named parameter {lexeme.text} is not supported here",
                sqlstate="42P02",
                position=position,
                hint="Use numbered parameters: $1, $2, …",
            )
        if not 0 < len(name) <= _DIGITS or not 0 < int(name) <= _MAX_PARAMETERS:
            raise ProgrammingError(
                f"there is no parameter {lexeme.text[:20]}",
                sqlstate="42P02",
                position=position,
                hint=f"Parameters are numbered from $1 to ${_MAX_PARAMETERS}.",
            )
        found.add(int(name))
    return found


def binding_connection(
    context: Context, sql: str, kind: StatementKind
) -> AbstractContextManager[duck.Connection]:
    """Return a connection on which a statement can be bound. For DML, its target must be a real table there.

    An error on the session's own connection would abort a transaction, so it is used only if session state is needed.
    """
    shard = shard_of_target(context, sql) if kind in ROW_WRITES else None
    may_read_files = context.security.may_read_files or permission.may_read_files(context)
    if not may_read_files:
        context.gateway.access.enable_file_restrictions()  # This may be the first such client that the server sees.
        file_guard.check(sql)
    if shard is None and context.temporaries.has_state:
        context.connections.permit_files(is_permitted=may_read_files)
        return nullcontext(context.connections.gateway)
    return context.connections.reader(shard, may_read_files=may_read_files, about_rows=False)


def _all_inferred(connection: duck.Connection, sql: str) -> dict[int, str]:
    """Infer the types of all parameters from their context.

    Each ambiguous parameter costs a plan, so long lists are shortened, and parameters cast to text are skipped.
    """
    short, like = collapse_uniform_rows(sql)
    asked = _parameter_numbers(_CAST_TO_TEXT.sub("NULL", short))
    found = dict.fromkeys(_parameter_numbers(short) - asked, "VARCHAR")
    found |= _inferred(connection, short, sorted(asked)) if asked else {}
    for cast in _UNNESTED.findall(
        short
    ):  # DuckDB cannot plan a table function without its arguments' values.
        found = (_bound_types(connection, f"SELECT {cast}") or {}) | found
    return {number: found[first] for number, first in like.items() if first in found} | found


def _inferred(connection: duck.Connection, sql: str, numbers: Sequence[int]) -> dict[int, str]:
    """Infer the types of the parameters `numbers`, with all others replaced by NULL.

    DuckDB reports all types or none. Bisecting on failure isolates an ambiguous parameter with few plans.
    """
    found = _bound_types(connection, _replaced(sql, lambda number: None if number in numbers else "NULL"))
    if found is not None or len(numbers) < 2:
        return found or {}
    middle = len(numbers) // 2
    return _inferred(connection, sql, numbers[:middle]) | _inferred(connection, sql, numbers[middle:])


def _infer_array_types(connection: duck.Connection, sql: str) -> dict[int, str]:
    """Infer the array types of the parameters of ANY and ALL.

    DuckDB does not report these, so they are derived from the equivalent scalar comparison.
    """
    if _WITH_ANY.search(sql) is None:
        return {}
    lexemes = significant(sql)
    found = [
        (lexeme, int(lexemes[index + 2].text[1:]))
        for index, lexeme in enumerate(lexemes[:-3])
        if lexeme.upper in ("ANY", "ALL", "SOME")
        and lexemes[index + 2].kind is Kind.PARAMETER
        and (lexemes[index + 1].text, lexemes[index + 3].text) == ("(", ")")
    ]
    text = "".join(
        sql[start:end]
        for start, end in zip(
            [0, *(lexeme.end for lexeme, _ in found)],
            [*(lexeme.start for lexeme, _ in found), len(sql)],
            strict=True,
        )
    )
    types = _inferred(connection, text, sorted({number for _, number in found}))
    return {number: f"{with_more_decimals(kind)}[]" for number, kind in types.items()}


def _infer_blob_operands(connection: duck.Connection, sql: str) -> dict[int, str]:
    """Infer BLOB for parameters that `||` concatenates with bytes. DuckDB would convert both sides to text."""
    if "||" not in sql:
        return {}
    lexemes = significant(sql)
    candidates = {
        lexeme.text[1:]
        for index, lexeme in enumerate(lexemes)
        if lexeme.kind is Kind.PARAMETER
        and "||"
        in (lexeme.text for lexeme in (*lexemes[max(index - 1, 0) : index], *lexemes[index + 1 : index + 2]))
    }
    if not candidates:
        return {}
    assumed = _with_casts(sql, {int(name): "BLOB" for name in candidates})
    others = _replaced(assumed, lambda number: None if str(number) in candidates else "NULL")
    return dict.fromkeys(_operands_of_bytes(_plan(connection, others), candidates), "BLOB")


def _operands_of_bytes(part: Any, candidates: set[str]) -> Iterator[int]:
    """Yield the candidate parameters that a BLOB function in a plan combines with other bytes."""
    if isinstance(part, dict):
        if (
            part.get("expression_class") == "BOUND_FUNCTION"
            and part["return_type"]["id"] == "BLOB"
            and not _is_made_of(part, candidates)
        ):
            yield from (
                int(child["identifier"])
                for child in part["children"]
                if child.get("identifier") in candidates
            )
        part = list(part.values())
    if isinstance(part, list):
        for inner in part:
            yield from _operands_of_bytes(inner, candidates)


def _is_made_of(part: dict[str, Any], parameters: set[str]) -> bool:
    """Return whether an expression consists only of these parameters."""
    inner = part.get("children") or ()
    return part.get("identifier") in parameters or (
        bool(inner) and all(_is_made_of(child, parameters) for child in inner)
    )


def _bound_types(connection: duck.Connection, sql: str) -> dict[int, str] | None:
    """Return the parameter types in DuckDB's plan, or None if it cannot plan without their values."""
    plan = _plan(connection, sql)
    if plan is None:
        return None
    found: dict[int, str] = {}
    _collect(plan, found)
    return found


def _plan(connection: duck.Connection, sql: str) -> dict[str, Any] | None:
    """Return DuckDB's bound plan of a statement as parsed JSON, or None if it cannot be planned."""
    try:
        text = duck.rows(connection, "SELECT system.main.json_serialize_plan(?::VARCHAR)", [sql])[0][0]
        plan: dict[str, Any] = json.loads(text)
    except QueryCanceledError:
        raise
    except Error, ValueError:
        return None
    return None if plan.get("error") else plan


def _collect(part: Any, found: dict[int, str]) -> None:
    """Walk a serialized plan, and record in `found` the resolved type of each numbered parameter."""
    if isinstance(part, dict):
        if part.get("expression_class") == "BOUND_PARAMETER":
            kind = type_text(part["return_type"])
            if kind is not None and _is_number(part["identifier"]):
                found[int(part["identifier"])] = kind
        for inner in part.values():
            _collect(inner, found)
    elif isinstance(part, list):
        for inner in part:
            _collect(inner, found)


def type_text(serialized: dict[str, Any]) -> str | None:
    """Return the name of a type in a serialized plan, or None if it is unresolved."""
    name, info = str(serialized["id"]), serialized.get("type_info") or {}
    if info.get("alias") == "JSON":
        return "JSON"
    match name:
        case "UNKNOWN" | "ANY" | "SQLNULL" | "INVALID" | '"NULL"':
            return None
        case "INTEGER_LITERAL":
            return "BIGINT"
        case "STRUCT" | "MAP":
            return "JSON"  # Clients see such columns as JSON, too.
        case "STRING_LITERAL" | "ENUM" | "UNION" | "VARIANT":
            return "VARCHAR"  # DuckDB casts it implicitly.
        case "DECIMAL":
            return f"DECIMAL({info.get('width', 18)},{info.get('scale', 3)})"
        case "LIST" | "ARRAY":
            child = type_text(info["child_type"])
            if child == "JSON" and (info["child_type"].get("type_info") or {}).get("alias") != "JSON":
                return child  # Clients see such a column as one JSON document, too.
            size = info.get("size", "") if name == "ARRAY" else ""
            return None if child is None else f"{child}[{size}]"
    return name


def _resolve_types(
    connection: duck.Connection, sql: str, declared: Sequence[str | None], inferred: dict[int, str]
) -> tuple[tuple[str, ...], dict[int, str]]:
    """Return the final type of each parameter, and the casts that the ambiguous ones need."""
    types = [type_name or inferred.get(number) for number, type_name in enumerate(declared, start=1)]
    cast = {
        number: type_name
        for number, type_name in enumerate(types, start=1)
        if type_name and number not in inferred
    }
    unknown = (
        [number for number in sorted(_parameter_numbers(sql)) if types[number - 1] is None]
        if None in types
        else []
    )
    texts = [
        _CANDIDATES[0] if number in unknown else type_name for number, type_name in enumerate(types, start=1)
    ]
    # This one check resolves most statements.
    are_texts = len(unknown) > 1 and _binds(connection, sql, texts)
    for number in unknown:
        found = _CANDIDATES[0] if are_texts else _first_fitting(connection, sql, types, number)
        types[number - 1] = cast[number] = found
    return tuple(type_name or "VARCHAR" for type_name in types), cast


def _first_fitting(connection: duck.Connection, sql: str, types: Sequence[str | None], number: int) -> str:
    """Return the first candidate type that binds while other unresolved parameters are NULL, or else VARCHAR."""
    for candidate in _CANDIDATES:
        if _binds(connection, sql, [*types[: number - 1], candidate, *types[number:]]):
            return candidate
    return _CANDIDATES[0]


def _binds(connection: duck.Connection, sql: str, types: Sequence[str | None]) -> bool:
    """Return whether DuckDB can plan the statement with NULLs of these types for its parameters."""
    with suppress(Error):
        duck.execute(connection, f"EXPLAIN {_with_nulls(sql, types)}")
        return True
    return False


def _with_nulls(sql: str, types: Sequence[str | None]) -> str:
    """Replace each parameter with a NULL of its type."""
    return _replaced(sql, lambda number: _null(types[number - 1]))


def _null(kind: str | None) -> str:
    """Return the SQL for a NULL of this type, or a plain NULL if the type is None."""
    return "NULL" if kind is None else f"CAST(NULL AS {kind})"


def _replaced(sql: str, replacement: Callable[[int], str | None]) -> str:
    """Replace each parameter with `replacement(number)`, unless that is None."""
    return with_parameters_replaced(sql, lambda name: replacement(int(name)))


def _with_casts(sql: str, cast: dict[int, str]) -> str:
    """Return the SQL with each parameter that is listed in `cast` wrapped in a CAST to its type."""
    if not cast:
        return sql
    return _replaced(sql, lambda number: f"CAST(${number} AS {cast[number]})" if number in cast else None)


def _columns(
    connection: duck.Connection, sql: str, kind: StatementKind, types: Sequence[str]
) -> tuple[Column, ...] | None:
    """Return the columns of a query or RETURNING clause: () for DML without one, None if not describable."""
    text = _with_nulls(sql, types)
    if kind in ROW_WRITES:
        if (returned := returning_query(text)) is None:
            return ()
        rows = duck.rows(connection, f"DESCRIBE {returned}")
        return tuple(Column(str(row[0]), str(row[1])) for row in rows)
    first = significant(text)[0]
    if (first.upper or first.text) not in _DESCRIBABLE:
        return None
    rows = duck.rows(connection, f"DESCRIBE {text}")
    return tuple(Column(str(row[0]), str(row[1])) for row in rows)


@per_catalog_version
def shared_descriptions(_gateway: Gateway) -> Descriptions:
    """Return the descriptions that a database's sessions share."""
    return Descriptions()
