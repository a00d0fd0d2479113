"""Evaluates a RETURNING list that has a subquery, or columns of a joined relation, as a query of its own.

DuckDB supports neither. The write runs without the list and stages its rows, each with the joined columns that the
list needs. The query reads them before any shard changes, so that subqueries see the tables as they were before the
statement, as in PostgreSQL.

The rows of an upsert, and those inserted into a temporary table, are known only after the write. Their subqueries must
therefore not read a table that it changes. `triggers.py` runs the steps.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ..adapter import duck
from ..errors import NotSupportedError
from ..executor.context import Context
from ..executor.used_tables import read_by, uses_of
from ..gateway.shards.definitions import defaults_and_generated
from ..lazy import dataclass
from ..parser.dml import DmlParts, may_use_all_columns, relation_names, without_schema
from ..parser.edits import with_null_parameters
from ..parser.insert import InsertParts
from ..parser.mentions import identifiers
from ..parser.reader import Reader
from ..parser.references import ReferenceKind
from ..parser.returning import with_qualified_stars
from ..parser.statement import Statement
from ..parser.xmax import XMAX, XMAX_COLUMN
from ..types import fold, quote_identifier

_POSITION = '"duckraft position"'
_ROW, _STAGE = '"duckraft row"', '"duckraft stage"'


@dataclass(frozen=True, slots=True)
class JoinedColumn:
    """A `JoinedColumn` belongs to a relation of FROM or USING, and is staged under the quoted name `staged`."""

    relation: str
    name: str
    staged: str


@dataclass(frozen=True, slots=True)
class ReturningQuery:
    """A `ReturningQuery` has a write's `parts`, its RETURNING list, and the joined columns that the list may read."""

    parts: DmlParts | InsertParts
    listed: str
    alias: str
    joined: Sequence[JoinedColumn]

    @staticmethod
    def of(context: Context, statement: Statement) -> ReturningQuery:
        """Describe the RETURNING list of an INSERT, UPDATE or DELETE with numbered parameters. Raises errors.Error."""
        parts, name = statement.insert or statement.change, statement.target
        if parts is None or name is None:
            raise NotSupportedError(
                f"a subquery or joined table in RETURNING is not supported for this form of {statement.verb}",
                hint="Assign each column separately: SET column = value.",
            )
        alias = parts.alias or name[-1]
        listed = without_schema(statement.returning or "", ("main", *name)[-2], name[-1])
        joined = _joined_columns(context, parts, listed) if isinstance(parts, DmlParts) else []
        return ReturningQuery(parts, with_qualified_stars(listed, alias), alias, joined)

    @property
    def selected(self) -> str:
        """Return the select items that stage the joined columns, each after a comma."""
        return "".join(
            f", {quote_identifier(column.relation)}.{quote_identifier(column.name)} AS {column.staged}"
            for column in self.joined
        )

    def sql(self, rows: str, columns: Sequence[str]) -> str:
        """Return the query over the table `rows`, which has the target's `columns` and the staged joined ones."""
        hidden = f', "{XMAX_COLUMN}"' if XMAX in self.listed else ""
        relations = {self.alias: list(map(quote_identifier, columns))}
        for column in self.joined:
            relations.setdefault(column.relation, []).append(
                f"{column.staged} AS {quote_identifier(column.name)}"
            )
        source = self.parts.source if isinstance(self.parts, DmlParts) else None
        for name in relation_names(source.text) if source else ():
            relations.setdefault(
                name, ["NULL"]
            )  # DuckDB then reports an unknown column, and not its relation.
        joins = "".join(
            f" POSITIONAL JOIN (SELECT {', '.join(selected)} FROM {rows}) AS {quote_identifier(name)}"
            for name, selected in relations.items()
        )
        prefix = self.parts.prefix if isinstance(self.parts, InsertParts) else self.parts.prefix.text
        listed = self.listed.replace(XMAX, f'"{XMAX_COLUMN}"')
        numbers = f"(SELECT system.main.row_number() OVER () AS {_POSITION}{hidden} FROM {rows})"
        return f"{prefix}SELECT {listed}\nFROM {numbers}{joins} ORDER BY {_POSITION} ASC"


def _joined_columns(context: Context, parts: DmlParts, listed: str) -> list[JoinedColumn]:
    """Return the columns of a write's joined relations that a RETURNING list may read. Raises errors.Error."""
    if parts.source is None:
        return []
    reader, mentioned = Reader(listed), identifiers(listed)
    names = [fold(lexeme.identifier) for lexeme in reader.lexemes]
    qualified = {(names[at - 1], names[at + 1]) for at in range(1, len(names) - 1) if names[at] == "."}
    own = {fold(name) for name in _described(context, parts.prefix.text, "*", _target_sql(parts))}
    found: list[JoinedColumn] = []
    for relation in relation_names(parts.source.text):
        columns = _described(context, parts.prefix.text, f"{quote_identifier(relation)}.*", parts.source.text)
        is_whole = may_use_all_columns(listed, relation, [*columns, *own])
        found += [
            JoinedColumn(relation, name, f'"duckraft joined {len(found) + at}"')
            for at, name in enumerate(
                name
                for name in columns
                if is_whole or (fold(relation), fold(name)) in qualified or fold(name) in mentioned - own
            )
        ]
    return found


def _described(context: Context, prefix: str, listed: str, source: str) -> list[str]:
    """Return the names of the columns that a select list gives over a FROM clause. Raises errors.Error."""
    return result_names(context, f"{prefix}SELECT {listed} FROM {source}")


def result_names(context: Context, query: str) -> list[str]:
    """Return the names of a query's columns, which may repeat. Raises errors.Error."""
    return [
        row[0] for row in duck.rows(context.connections.gateway, f"DESCRIBE {with_null_parameters(query)}")
    ]


def _target_sql(parts: DmlParts) -> str:
    """Return the quoted name of a write's target."""
    return ".".join(map(quote_identifier, parts.target))


def check_reads_no_changes(context: Context, statement: Statement) -> None:
    """Raise NotSupportedError if RETURNING may read a table that its write changes."""
    listed = Statement(f"SELECT {statement.returning}")
    changed = {name for _, name in uses_of(context, statement).written & read_by(context, listed.text).read}
    read = {fold(found.name[-1]) for found in listed.references.names if found.sort is ReferenceKind.RELATION}
    if changed := changed | (read & {fold(name) for name in (statement.target or ())[-1:]}):
        raise NotSupportedError(
            f'a subquery in RETURNING of this statement cannot read "{min(changed)}", which the statement changes',
            hint="Read the table in a separate statement.",
        )


def stage_native_change(
    context: Context, query: ReturningQuery, parts: DmlParts, materialize: Callable[[str], str]
) -> tuple[str, list[str], str]:
    """Stage the rows of an UPDATE or DELETE of a temporary or attached table, which DuckDB writes itself.

    `materialize` stores a query in a table. Return that table, the target's columns, and the write that applies it.
    """
    target, alias, (clause,) = _target_sql(parts), quote_identifier(query.alias), parts.clauses
    connection = context.connections.gateway
    defaults, generated = defaults_and_generated(connection, target)
    types = {row[0]: row[1] for row in duck.rows(connection, f"DESCRIBE {target}")}
    if (generated and parts.verb == "UPDATE") or "rowid" in map(fold, types):
        raise NotSupportedError(
            f'a subquery or joined table in RETURNING is not supported for "{parts.target[-1]}", which has '
            "a generated column or one named rowid",
            hint="Read the rows in a separate statement.",
        )
    assigned = dict(zip(map(fold, clause.columns or ()), clause.values, strict=True))

    def new_value(name: str) -> str:
        if fold(name) not in assigned:
            return f"{alias}.{quote_identifier(name)}"
        value = assigned[fold(name)]
        return f"CAST(({value.text if value else defaults[name] or 'NULL'}\n) AS {types[name]})"

    values = ", ".join(f"{new_value(name)} AS {quote_identifier(name)}" for name in types)
    rows = materialize(
        f"{parts.prefix.text}SELECT DISTINCT ON ({alias}.rowid) {alias}.rowid AS {_ROW}, {values}{query.selected}"
        f" FROM {target} AS {alias}{f', {parts.source.text}' if parts.source else ''}"
        f"\nWHERE {parts.condition.text if parts.condition else 'true'}\nORDER BY {alias}.rowid ASC"
    )
    sets = ", ".join(f"{name} = {_STAGE}.{name}" for name in map(quote_identifier, clause.columns or ()))
    write = (
        f"UPDATE {target} AS {alias} SET {sets} FROM" if sets else f"DELETE FROM {target} AS {alias} USING"
    )
    return rows, list(types), f"{write} {rows} AS {_STAGE} WHERE {alias}.rowid = {_STAGE}.{_ROW}"
