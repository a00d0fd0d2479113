"""`CREATE TABLE … (LIKE source)` runs as ordinary DDL, in which the source's definition is written out.

The sequences of identity columns precede the table, and its indexes and comments follow it, all in one transaction.
Each statement passes the whole pipeline, with its privilege checks. As in PostgreSQL, foreign keys are never copied.
Neither is the sharding, as for CREATE TABLE … AS.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count

from ..adapter.composed_sql import at_position
from ..catalog.objects import KeyKind, UniqueKey
from ..dml.subtransactions import atomic_block
from ..executor.context import Context
from ..gateway.results.result import Result
from ..parser.declared_types import POSTGRESQL
from ..parser.edits import Edit, edited
from ..parser.lexer import significant
from ..parser.like_clauses import Included, LikeClause
from ..parser.names import name_at, skip_if_exists
from ..parser.statement import Statement
from ..types import Column, fold, quote_identifier, quote_string
from .like_sources import LikeSource, like_source


def create_table_like(context: Context, statement: Statement, clauses: Sequence[LikeClause]) -> Result:
    """Run a CREATE TABLE that has these LIKE clauses. Raises errors.Error."""
    context.connections.transactions.check_usable()
    context.nodes.catch_up()
    with at_position(None):
        copy = _Copy(context, statement)
        edits = [
            Edit(
                clause.start,
                clause.end,
                ", ".join(copy.items(like_source(context, clause.source), clause.included)),
            )
            for clause in clauses
        ]
        create = edited(statement.text, edits)
        if not (copy.before or copy.after) or (statement.if_exists and copy.exists):
            return context.run(create)
        with atomic_block(context):
            for sql in (*copy.before, create, *copy.after):
                context.run(sql).close()
    return Result((), "CREATE TABLE")


class _Copy:
    """A `_Copy` writes the DDL of one new table. It collects what must run `before` and `after` its creation."""

    def __init__(self, context: Context, statement: Statement) -> None:
        self._context = context
        self._is_temporary = statement.is_temporary
        self._name = statement.target or ("",)
        self._table = self._qualified(self._name[-1])
        self._taken: set[str] = set()
        self.before: list[str] = []
        self.after: list[str] = []

    @property
    def exists(self) -> bool:
        """Return whether there is a table with the new one's name."""
        if self._is_temporary:
            return fold(self._name[-1]) in self._context.temporaries.names
        return self._context.gateway.find_listed(self._name) is not None

    def items(self, source: LikeSource, included: Included) -> Iterator[str]:
        """Yield the column definitions and table constraints that stand for a LIKE clause."""
        for column in source.columns:
            yield self._column(source, column, included)
            if Included.COMMENTS in included and column.name in source.comments:
                about = f"{self._table}.{quote_identifier(column.name)}"
                self.after.append(
                    f"COMMENT ON COLUMN {about} IS {quote_string(source.comments[column.name])}"
                )
        if Included.CONSTRAINTS in included:
            yield from source.checks
        if Included.INDEXES in included:
            for key in source.keys:
                if key.kind is KeyKind.INDEX:
                    condition = f" WHERE {key.condition}" if key.condition else ""
                    self._index(
                        "UNIQUE INDEX", key.columns, f"({', '.join(key.parts)}){key.nulls_sql}{condition}"
                    )
                else:
                    yield _constraint(key)
            for index in source.indexes:
                self._index("INDEX", index.columns, index.definition)

    def _column(self, source: LikeSource, column: Column, included: Included) -> str:
        """Return the definition of a column."""
        name = column.name
        words = [quote_identifier(name), _declared_type(column)]
        if name in source.collations:
            words.append(f"COLLATE {source.collations[name]}")
        if Included.GENERATED in included and name in source.generated:
            return " ".join([*words, f"GENERATED ALWAYS AS ({source.generated[name]})"])
        if Included.IDENTITY in included and name in source.identities:
            original = source.identities[name]
            words.append(
                f"DEFAULT nextval({quote_string(self._sequence(name, original.sql, original.identity))})"
            )
        elif Included.DEFAULTS in included and name not in source.generated and source.defaults.get(name):
            words.append(f"DEFAULT {source.defaults[name]}")
        return " ".join(words) + " NOT NULL" * (name in source.required)

    def _sequence(self, column: str, original: str, identity: str) -> str:
        """Add an identity column's sequence with the options of the DDL `original`, and return its name."""
        lexemes = significant(original)
        start = skip_if_exists(lexemes, [lexeme.upper for lexeme in lexemes].index("SEQUENCE") + 1)
        _, end = name_at(lexemes, start) or ((), start + 1)
        name, options = self._free_name([column], "seq"), original[lexemes[end - 1].end :]
        if self._is_temporary:  # The sequence has no owner, so the next table of this name replaces it.
            self.before.append(f"CREATE OR REPLACE TEMP SEQUENCE {quote_identifier(name)}{options}")
            return quote_identifier(name)
        self.before.append(f"CREATE SEQUENCE {self._qualified(name)}{options}")
        self.after.append(
            f"ALTER SEQUENCE {self._qualified(name)} OWNED BY {self._table} GENERATED {identity}"
        )
        return self._qualified(name)

    def _index(self, kind: str, columns: Sequence[str], definition: str) -> None:
        """Add an index on these columns, of which an expression has an empty name."""
        name = self._free_name([column or "expr" for column in columns], "idx")
        self.after.append(f"CREATE {kind} {quote_identifier(name)} ON {self._table} {definition}")

    def _free_name(self, columns: Sequence[str], suffix: str) -> str:
        """Return the name that PostgreSQL would give an index or sequence of the new table."""
        catalog, (schema, table) = (
            self._context.gateway.catalog,
            self._context.gateway.schema_and_name(self._name),
        )
        used = {index.name for known in catalog.listed_tables() for index in known.indexes}
        used = self._taken.union(map(fold, used), (sequence.key[1] for sequence in catalog.sequences))
        names = ("_".join([table, *columns, f"{suffix}{number or ''}"]) for number in count())
        name = next(
            name for name in names if fold(name) not in used and not catalog.listed_table(schema, name)
        )
        self._taken.add(fold(name))
        return name

    def _qualified(self, name: str) -> str:
        """Return the quoted name of an object in the new table's schema."""
        place = ("temp", "main") if self._is_temporary else self._name[:-1]
        return ".".join(map(quote_identifier, (*place, name)))


def _declared_type(column: Column) -> str:
    """Return a column's type as DDL must spell it to keep its length or its enum."""
    if column.enum:
        return ".".join(map(quote_identifier, column.enum)) + column.type.rpartition(")")[2]
    return f"{POSTGRESQL}.{column.declared}" if column.declared else column.type


def _constraint(key: UniqueKey) -> str:
    """Return a primary key or unique constraint without its name, which belongs to the source table."""
    timing = " DEFERRABLE" * key.deferrable + " INITIALLY DEFERRED" * key.deferred
    return f"{key.kind}{key.nulls_sql} ({', '.join(key.parts)}){timing}"
