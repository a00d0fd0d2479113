"""PostgreSQL's forms of CREATE INDEX are emulated, as is ALTER INDEX … RENAME.

An unnamed index gets the name that PostgreSQL would give it. Tuning clauses are dropped: CONCURRENTLY, operator
classes, INCLUDE and storage parameters. DuckDB forgets the sort order of keys and has no partial indexes, so both are
stored as index options for the catalog to show.

A non-unique index that DuckDB cannot build is skipped with a warning, since it affects no result.
"""

from __future__ import annotations

import re
from itertools import count

from ...adapter.composed_sql import ComposedSql, in_statement
from ...errors import Notice, NotSupportedError, ProgrammingError
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.classify import StatementKind
from ...parser.edits import blanked
from ...parser.index_options import IndexOptions
from ...parser.names import name_at
from ...parser.reader import Reader
from ...parser.words import Words
from ...types import Parameters, fold, fold_sql, quote_identifier, quote_string
from ..client import PostgresClient
from ..statement import Statement, refuse_parameters

_MISSING_METHODS = frozenset({"GIN", "GIST", "SPGIST", "BRIN", "BLOOM", "IVFFLAT"})
_JSON_OPERATION = re.compile(r"(?:->>?|#>>?|@>|<@|\?)\(?|jsonb?_\w+\(", re.IGNORECASE)
_RENAME_USAGE = "ALTER INDEX [IF EXISTS] name RENAME TO new_name"


@dataclass(frozen=True, slots=True)
class _Index:
    """This is a parsed CREATE INDEX, whose `sql` omits the clauses that DuckDB lacks.

    `name_at` is the offset for a generated name, or 0 if the index is named. `stem` is that name, unless it is taken.
    `options_at` is the offset for the options. `skipped` is the reason why the index is not built, or empty.
    """

    sql: str
    table: str
    name_at: int
    stem: str
    options: IndexOptions
    options_at: int
    skipped: str


class CreateIndex(Statement):
    """This is an emulated CREATE INDEX."""

    kind = StatementKind.CREATE_INDEX

    def __init__(self, state: PostgresClient, index: _Index) -> None:
        self._state = state
        self._index = index

    def run(self, parameters: Parameters = None) -> Result:
        """Create the index, naming it if necessary. If DuckDB cannot build it, only warn the client."""
        refuse_parameters(parameters)
        index = self._index
        if index.skipped:
            self._state.run(f"SELECT 1 FROM {index.table} LIMIT 0").close()
            message = f"skipping an index on {index.table}: {index.skipped}"
            detail = "Queries give the same results without it."
            self._state.add_notice(Notice(message, sqlstate="01000", severity="WARNING", detail=detail))
            return Result((), "CREATE INDEX")
        name = f"{quote_identifier(self._free_name())} " if index.name_at else ""
        sql, first, second = index.sql, index.name_at, index.options_at
        composed = ComposedSql(
            (
                (sql[:first], 0),
                (name, None),
                (sql[first:second], first),
                (index.options.sql, None),
                (sql[second:], second),
            )
        )
        with in_statement(composed):
            return self._state.run(composed.sql)

    def _free_name(self) -> str:
        """Return PostgreSQL's default name for the index, with a number appended if that name is taken."""
        taken = {
            name
            for (name,) in self._state.run(
                f"SELECT {fold_sql('index_name')} FROM duckdb_indexes()"
            ).fetchall()
        }
        return next(
            candidate
            for number in count()
            if fold(candidate := f"{self._index.stem}{number or ''}") not in taken
        )


def find_create_index(state: PostgresClient, sql: str) -> Statement | None:
    """Return the emulation of a CREATE INDEX, or None if `sql` needs none."""
    reader = Reader(sql)
    is_unique = reader.word(1) == "UNIQUE"
    on = reader.find(0, "ON") if reader.word(1 + is_unique) == "INDEX" else None
    start = 0 if on is None else on + 1 + (reader.word(on + 1) == "ONLY")
    found = None if on is None else name_at(reader.lexemes, start)
    if on is None or found is None:
        return None
    table, after = found
    method = (
        reader.lexemes[after + 1].identifier.upper()
        if reader.word(after) == "USING" and after + 1 < reader.end
        else ""
    )
    opening = after + 2 * bool(method)
    closing = reader.closing(opening) if reader.symbol(opening) == "(" else None
    if closing is None:
        return None
    keys = reader.listed(opening + 1, closing)
    unused = [(at, at + 1) for at in (2 + is_unique, on + 1) if reader.word(at) in ("CONCURRENTLY", "ONLY")]
    unused += [(after, opening)] if method in ("BTREE", "HASH") else []
    unused += [span for key in keys if (span := _operator_class(reader, *key))]
    end = closing + 1
    while (
        reader.word(end) in ("INCLUDE", "WITH")
        and reader.symbol(end + 1) == "("
        and method in ("", "BTREE", "HASH")
    ):
        unused.append((end, (reader.closing(end + 1) or end) + 1))
        end = unused[-1][1]
    where = reader.find(closing, "WHERE")
    condition = None if where is None or is_unique else reader.piece(where + 1, reader.end)
    if where is not None and condition is not None and _has_json(reader, where, reader.end):
        unused.append((where, reader.end))  # DuckDB could not check the predicate, which is only shown.
    stored = IndexOptions.of(sql)
    options = IndexOptions(
        stored.orders or IndexOptions.orders_of([_order(reader, *key) for key in keys]),
        stored.condition if condition is None else condition.text,
    )
    is_named = reader.word(on - 1) not in ("INDEX", "CONCURRENTLY")
    skipped = "" if is_unique else _why_skipped(reader, method, opening, closing)
    if is_named and not (unused or options.sql or skipped):
        return None
    lexemes = reader.lexemes
    parts = ("expr" if reader.symbol(first) else lexemes[first].identifier for first, _ in keys)
    index = _Index(
        blanked(sql, [(lexemes[first].start, lexemes[last - 1].end) for first, last in unused]),
        sql[lexemes[start].start : lexemes[after - 1].end],
        0 if is_named else lexemes[on].start,
        "_".join((table[-1], *parts, "idx")),
        options,
        lexemes[closing].end,
        skipped,
    )
    return CreateIndex(state, index)


def _why_skipped(reader: Reader, method: str, opening: int, closing: int) -> str:
    """Return why DuckDB cannot build an index (its access method or a JSON key), or "" if it can."""
    if method in _MISSING_METHODS:
        return f"access method {fold(method)} is not supported"
    return "JSON expressions cannot be indexed" if _has_json(reader, opening, closing) else ""


def _has_json(reader: Reader, first: int, last: int) -> bool:
    """Return whether a span of lexemes contains a JSON operator or a call of a JSON function."""
    texts = (reader.lexemes[at].text + "(" * (reader.symbol(at + 1) == "(") for at in range(first, last))
    return any(map(_JSON_OPERATION.fullmatch, texts))


def _operator_class(reader: Reader, first: int, last: int) -> tuple[int, int] | None:
    """Return the lexeme span of an index key's operator class, such as `text_pattern_ops`, or None."""
    at = next(
        (at for at in range(first + 1, last) if reader.word(at).endswith("_OPS") and reader.depths[at] == 1),
        None,
    )
    return None if at is None else (at - 2 * (reader.symbol(at - 1) == "."), at + 1)


def _order(reader: Reader, first: int, last: int) -> list[str]:
    """Return the words that follow an index key's column or expression, such as DESC NULLS LAST."""
    return [reader.word(at) for at in range(first + 1, last) if reader.depths[at] == 1]


class RenameIndex(Statement):
    """DuckDB cannot rename an index, so ALTER INDEX … RENAME TO rebuilds it in one transaction."""

    kind = StatementKind.ALTER

    def __init__(
        self, state: PostgresClient, name: tuple[str, ...], new_name: str, *, if_exists: bool
    ) -> None:
        self._state = state
        self._name = name
        self._new_name = new_name
        self._if_exists = if_exists

    def run(self, parameters: Parameters = None) -> Result:
        """Rebuild the index under its new name. Raises NotSupportedError if it belongs to a constraint."""
        refuse_parameters(parameters)
        found = self._look_up_index(self._name)
        if found is None:
            self._handle_missing()
        elif found[2]:
            raise NotSupportedError(
                f'index "{self._name[-1]}" belongs to a constraint and cannot be renamed',
                hint="Drop the constraint, and add it under the new name.",
            )
        else:
            self._rebuild(str(found[0]), None if found[1] is None else str(found[1]))
        return Result((), "ALTER INDEX")

    def _look_up_index(self, name: tuple[str, ...]) -> tuple[object, ...] | None:
        """Return an index's definition, its comment and whether it backs a constraint, or None if it is missing."""
        query = (
            "SELECT pg_get_indexdef(oid), obj_description(oid),"
            " oid IN (SELECT conindid FROM pg_constraint WHERE contype <> 'f')"
            f" FROM pg_class WHERE relkind = 'i' AND oid = to_regclass({quote_string(_quoted_name(name))})"
        )
        return next(iter(self._state.run(query).fetchall()), None)

    def _handle_missing(self) -> None:
        """Raise ProgrammingError for a missing index, or with IF EXISTS send a notice.

        A primary key's index that already has the new name is accepted silently.
        """
        # A primary key without a name of its own follows its table's name. Rails renames it after the table.
        renamed = (
            self._look_up_index((*self._name[:-1], self._new_name))
            if self._name[-1].endswith("_pkey")
            else None
        )
        if self._if_exists:
            self._state.add_notice(Notice(f'relation "{self._name[-1]}" does not exist, skipping'))
        elif renamed is None or not renamed[2]:
            raise ProgrammingError(f'relation "{self._name[-1]}" does not exist', sqlstate="42P01")

    def _rebuild(self, definition: str, comment: str | None) -> None:
        """Create the index under its new name, drop the old one and restore its comment, in one transaction."""
        reader = Reader(definition)
        old = reader.lexemes[(reader.find(0, "ON") or 1) - 1]
        sql = definition[: old.start] + quote_identifier(self._new_name) + definition[old.end :]
        create = find_create_index(self._state, sql)
        with self._state.atomic():
            self._state.run(sql) if create is None else create.run()
            self._state.run(f"DROP INDEX {_quoted_name(self._name)}")
            if comment is not None:
                self._state.run(
                    f"COMMENT ON INDEX {_quoted_name((*self._name[:-1], self._new_name))} IS {quote_string(comment)}"
                )


def _quoted_name(name: tuple[str, ...]) -> str:
    """Return a qualified name as SQL, with each part quoted."""
    return ".".join(map(quote_identifier, name))


def find_alter_index(state: PostgresClient, sql: str) -> Statement | None:
    """Parse an ALTER INDEX, or return None for any other statement. Raises errors.Error."""
    words = Words(sql, _RENAME_USAGE)
    if not words.take("ALTER", "INDEX"):
        return None
    if_exists = words.take("IF", "EXISTS")
    name = words.qualified_name()
    if not words.take("RENAME", "TO"):
        raise NotSupportedError(
            "ALTER INDEX can only rename an index", hint=_RENAME_USAGE, position=words.position
        )
    new_name = words.name()
    words.finish()
    return RenameIndex(state, name, new_name, if_exists=if_exists)
