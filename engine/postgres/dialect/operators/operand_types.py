"""The types of operands come from DuckDB's binder.

A statement with an untranslated operator may not bind, so its plan cannot be read. Instead each such operator is
replaced by a *probe*: a call that binds its operands and then fails with an error that names their types. The binder
reports the first probe that it reaches, with all names correctly scoped, and is called again for the next.

Nothing is executed. The results are cached for all sessions, by statement shape and catalog version.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import field
from functools import cached_property
from itertools import pairwise

from ....cache import BoundedCache
from ....catalog.model import Catalog
from ....catalog.objects import Table
from ....commands.describe import binder_errors
from ....errors import Error, QueryCanceledError
from ....executor.context import Context
from ....gateway.catalog_cache import per_catalog_version
from ....gateway.gateway import Gateway
from ....lazy import dataclass
from ....parser.classify import StatementKind, classify
from ....parser.clauses import parse_create_table
from ....parser.declared_types import as_duckdb, column_types
from ....parser.edits import Edit, edited
from ....parser.explain import parse_explain
from ....parser.fingerprint import fingerprint
from ....parser.lexer import significant
from ....parser.names import name_at
from ....parser.reader import Reader
from ....parser.triggers import TriggerParts, parse_trigger
from ....types import Column, fold, quote_identifier
from ...pg_catalog.layout import relations
from .calls import UNTYPED, Family, Operand, family_of
from .parser import Expressions, blanked, number_class

_FUNCTION, _FIELD = "pi", "duckraft_operand_"
_REPORTED_TYPE = re.compile(rf"{_FIELD}(\d+) (.*?)(?=, {_FIELD}|\)\)'[.] You might)", re.DOTALL)
_CACHE_SIZE, _MAX_CACHED_CHARS = 4096, 16_384
_TYPED_BY_STRING = re.compile(
    r"(?i)(?:\bread_\w+|\bquery\w*|from_json|struct_extract)\s*\(|\b(?:from|join)\s*'"
)
"""These constructs make a column's type depend on a string literal, which a shape omits."""
_HINTS = {
    Family.JSON: re.compile(r"json|->|#>"),
    Family.ARRAY: re.compile(r"\[|'\{|array|list|regexp_|split"),
    Family.NUMERIC: re.compile(r"numeric|decimal"),
    Family.FLOAT: re.compile(r"[(/^]|float|real|double|\de"),
    Family.ENUM: re.compile(r"enum"),
    Family.DATETIME: re.compile(
        r"date|time|interval|now|age|today|epoch|_(?:year|month|week|day|hour|minute|second)s"
    ),
    Family.BYTEA: re.compile(r"bytea|blob|code|sha\d|unhex|base64"),
}
"""These patterns indicate that a statement may produce a value of a family."""


def probe(operands: Iterable[tuple[int, str]]) -> str:
    """Return a call that fails to bind on purpose, with an error that names the types of the numbered operands."""
    fields = ", ".join(f"{_FIELD}{number} := ({sql})" for number, sql in operands)
    return f"{_FUNCTION}(struct_pack({fields}))"


def run_type_probe(context: Context, sql: str, translate: Callable[[str], str]) -> tuple[dict[int, str], str]:
    """Bind SQL that has deliberately failing calls, and read the types of their operands from DuckDB's error.

    Return the types by operand number, for the first such call that the binder reaches, and the error message.
    """
    try:
        errors = [
            message
            for message in binder_errors(context, context.frontend.to_bind(translate(as_query(sql))))
            if message
        ]
    except QueryCanceledError:
        raise
    except Error as error:
        return {}, error.message  # Running the statement reports it, at the right position.
    reported = next((found for message in errors if (found := _REPORTED_TYPE.findall(message))), [])
    return {int(number): UNTYPED if kind == '"NULL"' else kind for number, kind in reported}, "".join(
        errors[:1]
    )


def as_query(sql: str) -> str:
    """Return the query or DML inside a statement such as EXPLAIN or COPY, to be bound for finding operand types.

    For table or index DDL, return a SELECT of its expressions over the table's columns.
    """
    reader, kind = Reader(sql), classify(sql).kind
    if kind in (StatementKind.EXPLAIN, StatementKind.EXPLAIN_ROUTE):
        return as_query(
            sql[
                parse_explain(sql).body_start if kind is StatementKind.EXPLAIN else classify(sql).body_start :
            ]
        )
    if kind is StatementKind.CREATE_TABLE:
        create = parse_create_table(sql)
        alias = quote_identifier(create.name[-1])
        return create.query or f"{_expressions(reader)} FROM ({_columns(sql)}) AS {alias}"
    if kind in (StatementKind.ALTER, StatementKind.CREATE_INDEX):
        start = (reader.find(0, "TABLE" if kind is StatementKind.ALTER else "ON") or 0) + 1
        while reader.word(start) in ("IF", "EXISTS", "ONLY"):
            start += 1
        name, _ = name_at(reader.lexemes, start) or ((), 0)
        added = f", ({_columns(sql)})" if reader.find(0, "ADD") else ""
        return f"{_expressions(reader)} FROM {'.'.join(map(quote_identifier, name))}{added}"
    if (trigger := parse_trigger(sql)) is not None:
        return _trigger_body(trigger)
    body = None
    if kind is StatementKind.COPY_TO:
        body = reader.piece(2, reader.closing(1) or 0)
    elif kind is StatementKind.MATERIALIZED:
        end = reader.find(reader.end - 3, "WITH") if reader.word(reader.end - 1) == "DATA" else None
        body = reader.piece((reader.find(0, "AS") or reader.end) + 1, end or reader.end)
    elif kind in (StatementKind.CREATE_DEFINITION, StatementKind.PREPARED):
        body = reader.piece((reader.find(0, "AS") or reader.end) + 1, reader.end)
    return sql if body is None else body.text


def _trigger_body(trigger: TriggerParts) -> str:
    """Return a trigger's body with its table in place of the transition tables, and of the rows NEW and OLD."""
    rows = f"FROM {'.'.join(map(quote_identifier, trigger.table))}"
    body = trigger.body_with_transition_tables(rows, rows)
    lexemes = significant(body) if trigger.for_each_row else []
    return edited(
        body,
        (
            Edit(row.start, column.end, f"(SELECT {column.text} {rows})")
            for row, dot, column in zip(lexemes, lexemes[1:], lexemes[2:], strict=False)
            if row.upper in ("NEW", "OLD") and dot.text == "."
        ),
    )


def _expressions(reader: Reader) -> str:
    """Return a SELECT, without FROM, of the probes in a DDL statement, or else of its conditions and formulas."""
    starts = [
        at
        for at in range(reader.end - 4)
        if reader.lexemes[at + 4].text.startswith(_FIELD) and reader.lexemes[at].text == _FUNCTION
    ]
    spans = [(at, (reader.closing(at + 1) or at) + 1) for at in starts] or [
        (at + 1, (reader.closing(at + 1) or at) + 1)
        for at in range(reader.end)
        if reader.word(at) in ("CHECK", "AS", "DEFAULT") and reader.symbol(at + 1) == "("
    ]
    tail = None if spans else reader.find(0, "WHERE") or reader.find(0, "USING", "DEFAULT")
    calls = (reader.piece(*span) for span in (spans if tail is None else [(tail + 1, reader.end)]))
    return f"SELECT {', '.join(call.text for call in calls if call is not None)}"


def _columns(sql: str) -> str:
    """Return a SELECT of typed NULLs, one for each column that a CREATE or ALTER TABLE declares."""
    columns = [
        f"CAST(NULL AS {kind}) AS {quote_identifier(name)}"
        for name, kind in column_types(as_duckdb(sql)[0])
        if kind
    ]
    return f"SELECT {', '.join(columns) or 'NULL'}"


@dataclass(slots=True)
class Shape:
    """A `Shape` holds the operand `types` of statements that differ only in their literals.

    `is_plain` means that no rule applies to them. `remember` stores the shape in the cache.
    """

    remember: Callable[[Shape], None]
    types: dict[str, str] = field(default_factory=dict)
    is_plain: bool = False
    may_assign_text: bool = True
    targets: dict[int | str, frozenset[str]] = field(default_factory=dict)
    """These are the types to which strings are cast, by their position among the strings or their parameter name."""

    def keep(self, *, is_plain: bool) -> None:
        """Cache these operand types for all statements that differ only in their literals.

        `is_plain` records that none of their operators needs translation.
        """
        self.is_plain = is_plain
        self.remember(self)


@per_catalog_version
def _shapes(_gateway: Gateway) -> BoundedCache[Hashable, Shape]:
    """Return the database's cache of operand types, keyed by statement shape."""
    return BoundedCache(_CACHE_SIZE)


def shape_of(context: Context, sql: str, types: Mapping[str, str]) -> Shape:
    """Return the cached operand types for statements that differ from `sql` only in literals, or an empty `Shape`."""
    if (
        len(sql) > _MAX_CACHED_CHARS
        or _may_name_session_objects(context, sql)
        or _TYPED_BY_STRING.search(sql)
    ):
        return Shape(lambda _: None)
    found = fingerprint(sql)
    text = " ".join(map(blanked, significant(sql))) if found is None else found[0]
    numbers = (
        () if found is None else tuple(number_class(literal) for literal in found[1] if literal[0] != "'")
    )
    key = (
        text,
        numbers,
        context.settings.dialect,
        context.settings.search_path,
        context.gateway.catalog.version,
        *types.items(),
    )
    known = _shapes(context.gateway)
    return known.get(key) or Shape(lambda shape: known.__setitem__(key, shape))


def _may_name_session_objects(context: Context, sql: str) -> bool:
    """Return whether a statement may name a session-local object."""
    return context.temporaries.has_macros or any(name in fold(sql) for name in context.temporaries.names)


class Names:
    """This class matches the names in a statement against the catalog, without resolving them."""

    def __init__(self, context: Context, expressions: Expressions) -> None:
        self._context = context
        self._expressions = expressions
        self._sql = expressions.sql
        self._names = [fold(lexeme.identifier) for lexeme in expressions.lexemes]
        self._named = frozenset(self._names)

    @cached_property
    def _catalog(self) -> Catalog:
        """Return the catalog, after waiting until this node has the schema that the session must see."""
        self._context.nodes.catch_up()
        return self._context.gateway.catalog

    @cached_property
    def _tables(self) -> list[Table]:
        """Return the catalog's tables whose names occur anywhere in the statement."""
        return [table for table in self._catalog.listed_tables() if fold(table.name) in self._named]

    @cached_property
    def _may_name_non_tables(self) -> bool:
        """Return whether the statement may name a view, a type, a macro or a temporary object."""
        definitions = (definition for definition in self._catalog.definitions if definition.kind != "SCHEMA")
        return _may_name_session_objects(self._context, self._sql) or any(
            fold(definition.name) in self._named for definition in definitions
        )

    @property
    def reads_only_pg_catalog(self) -> bool:
        """Return whether the statement reads only PostgreSQL's catalog, whose queries are translated separately."""
        return not self._named.isdisjoint(relations()) and not self._tables and not self._may_name_non_tables

    @cached_property
    def families(self) -> set[Family]:
        """Return the type categories, such as JSON or ARRAY, that may occur in the statement, by its tables and
        text."""
        if self._may_name_non_tables:
            return set(Family)
        folded = fold(self._sql)
        hinted = {family for family, hint in _HINTS.items() if hint.search(folded)}
        kinds = {column.type for table in self._tables for column in table.columns}
        return hinted | {family_of(name) for kind in kinds for name in (kind, kind.removesuffix("[]"))}

    def column(self, qualifier: str, name: str) -> Operand:
        """Return a column's type, declared type and key membership, as far as the catalog alone makes them certain.

        The result is an operand without SQL. Its type is set only if no operator rule concerns it, which saves most
        calls of DuckDB's binder.
        """
        qualifier, name = fold(qualifier), fold(name)
        columns, queries = self._aliases
        is_ambiguous = qualifier in queries if qualifier else name in columns or self.has_hidden_columns
        found = [] if is_ambiguous else self._columns.get((qualifier, name), [])
        kinds = {column.type for column, _ in found}
        declared = {column.declared or ("json" if column.type == "JSON" else "") for column, _ in found}
        is_plain = len(kinds) == 1 and family_of(min(kinds)) is Family.OTHER
        return Operand(
            "",
            min(kinds) if is_plain else None,
            min(declared) if len(declared) == 1 else "",
            any(key for _, key in found),
            is_simple=True,
            may_be_text=not kinds or any(kind.startswith("VARCHAR") for kind in kinds),
        )

    @cached_property
    def _aliases(self) -> tuple[set[str], set[str]]:
        """Return the statement's possible column aliases, and its possible subquery and CTE names."""
        return self._expressions.aliases()

    @cached_property
    def has_hidden_columns(self) -> bool:
        """Return whether the statement may read a view or the like, whose columns could have any name."""
        functions = (
            node
            for node in self._expressions.nodes
            if node.operator.endswith("()") and node.clause in ("FROM", "JOIN")
        )
        return _may_name_session_objects(self._context, self._sql) or self.has_views or any(functions)

    @cached_property
    def has_views(self) -> bool:
        """Return whether the statement may read a view or a table macro."""
        definitions = self._catalog.definitions
        return any(
            one.kind in ("VIEW", "MACRO TABLE") and fold(one.name) in self._named for one in definitions
        )

    def columns_of_types(self, *prefixes: str) -> frozenset[str]:
        """Return the folded names of those columns of the statement's tables whose type begins with a prefix."""
        columns = (column for table in self._tables for column in table.columns)
        return frozenset(fold(column.name) for column in columns if column.type.startswith(prefixes))

    @cached_property
    def _columns(self) -> dict[tuple[str, str], list[tuple[Column, bool]]]:
        """Map (qualifier, name) to the table columns that it may mean, each with whether it is in a key.

        The qualifier is a table name, a possible alias, or empty.
        """
        found: dict[tuple[str, str], list[tuple[Column, bool]]] = {}
        words = [word for word in self._names if word != "as"]
        for table in self._tables:
            name = fold(table.name)
            if name in self._context.temporaries.names or name in self._aliases[1]:
                continue
            keys = {
                fold(key) for key in (*table.primary_key, *(column.name for column in table.strategy.key))
            }
            for qualifier in {"", name, *(alias for word, alias in pairwise(words) if word == name)}:
                for column in table.columns:
                    entry = (column, fold(column.name) in keys)
                    found.setdefault((qualifier, fold(column.name)), []).append(entry)
        return found
