"""Reduces INSERT, UPDATE, DELETE and MERGE to the one form of a change batch: a source, a key, and WHEN clauses.

Expressions stay text. All functions raise UnsupportedError for a statement that does not name its rows by value.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from ...adapter import duck
from ...lazy import dataclass
from ...parser.dml import Action, DmlParts, Match
from ...parser.insert import InsertParts
from ...parser.lexer import Kind
from ...parser.mentions import keywords
from ...parser.reader import Reader, assignments
from ...parser.statement import Statement
from ...storage.failures import UnsupportedError
from ...types import Parameters, fold, quote_identifier
from ..key_conditions import NO_KEY, KeyPart, is_proposed, key_condition, source_alias
from .tables import BatchTable, LocalKey

_NOT_SCALAR = frozenset(
    {"SELECT", "FROM", "OVER", "UNNEST", "UNLIST", "COLUMNS", "ROWID", "COLLATE", "VALUES", "TABLE"}
)


@dataclass(frozen=True, slots=True)
class When:
    """A `When` is one clause. `values` has SQL by column position, with None for DEFAULT."""

    action: Action
    condition: str
    values: Mapping[int, str | None]


@dataclass(frozen=True, slots=True)
class Merge:
    """A `Merge` finds the target row of each source row by `key`, and applies the first clause that fits.

    `source` is a FROM item, if there is one, and `source_alias` its name if the clauses can read it. `parts` has the
    key's value. `condition` is all that a matching row must satisfy, and `is_key_only` says that the key implies it.
    `is_set` says that a key may occur several times. An INSERT has no `parts`, since its source has whole rows.
    """

    alias: str
    key: LocalKey | None
    matched: tuple[When, ...] = ()
    unmatched: tuple[When, ...] = ()
    parts: tuple[KeyPart, ...] = ()
    source: str = ""
    source_alias: str = ""
    condition: str = ""
    is_key_only: bool = True
    is_set: bool = False


def merge_of_insert(target: BatchTable, parts: InsertParts, given: Sequence[int]) -> Merge:
    """Return the conflict handling of an INSERT that has values for the columns at `given`."""
    alias, key = parts.alias or parts.name[-1], next(iter(target.keys), None)
    if not parts.handles_conflicts:
        return Merge(alias, key)
    reader = Reader(parts.on_conflict)
    do = reader.find(0, "DO") or 0
    if do > 2:
        named = reader.names(3, do - 1) if reader.symbol(2) == "(" and reader.closing(2) == do - 1 else None
        wanted = sorted(target.positions.get(fold(name), -1) for name in named or ())
        key = next((key for key in target.keys if sorted(key.positions) == wanted), None)
    elif not parts.ignores and len(target.table.unique_keys) > 1:
        key = None
    if key is None or (do and parts.verb != "INSERT INTO"):
        raise UnsupportedError("its conflict target is not a unique key that contains the shard key")
    if parts.ignores:
        return Merge(alias, key, (When(Action.NOTHING, "", {}),))
    clause = (
        _conflict_update(target, reader, do)
        if do
        else When(Action.UPDATE, "", {at: excluded(target, at) for at in given})
    )
    values = {
        at: sql for at, sql in clause.values.items() if at not in key.positions or not copies(target, at, sql)
    }
    return _checked(target, Merge(alias, key, (replace(clause, values=values),)))


def _conflict_update(target: BatchTable, reader: Reader, do: int) -> When:
    """Parse DO UPDATE SET … WHERE …."""
    where = reader.find(do, "WHERE")
    assigned = assignments(reader, do + 3, where or reader.end) if reader.word(do + 2) == "SET" else None
    condition = None if where is None else reader.piece(where + 1, reader.end)
    if assigned is None or (where and condition is None):
        raise UnsupportedError("its ON CONFLICT has an unknown form")
    values = [None if value is None else value.text for value in assigned[1]]
    return When(
        Action.UPDATE, "" if condition is None else condition.text, _by_position(target, assigned[0], values)
    )


def excluded(target: BatchTable, at: int) -> str:
    """Return the SQL for a column of the proposed row of an upsert."""
    return f"excluded.{quote_identifier(target.columns[at].name)}"


def copies(target: BatchTable, at: int, sql: str | None) -> bool:
    """Return whether a value of an upsert's SET is the same column of the proposed row."""
    return is_proposed(target.columns[at].name, sql)


def merge_of_change(target: BatchTable, parts: DmlParts) -> Merge:
    """Return the form of an UPDATE, DELETE or MERGE."""
    if parts.condition is None or any(
        clause.match is Match.BY_SOURCE or clause.action is Action.ERROR or clause.star
        for clause in parts.clauses
    ):
        raise UnsupportedError(NO_KEY)
    if not all(clause.is_valid for clause in parts.clauses):
        raise UnsupportedError("the action of a clause does not fit its rows")
    clauses: dict[Match, list[When]] = {Match.MATCHED: [], Match.BY_TARGET: []}
    for clause in parts.clauses:
        values = [None if value is None else value.text for value in clause.values]
        names = (
            clause.columns
            if clause.columns is not None or not values
            else target.names(range(len(target.columns)))
        )
        condition = "" if clause.condition is None else clause.condition.text
        clauses[clause.match].append(
            When(clause.action, condition, _by_position(target, names or (), values))
        )
    for key in target.keys:
        if (named := key_condition(target.table, parts, target.names(key.positions))) is not None:
            merge = Merge(
                parts.alias or parts.target[-1],
                key,
                tuple(clauses[Match.MATCHED]),
                tuple(clauses[Match.BY_TARGET]),
                named.parts,
                named.source,
                "" if parts.source is None else source_alias(parts.source.text),
                named.rest,
                named.is_key_only,
                named.is_set,
            )
            return _checked(target, merge)
    raise UnsupportedError(NO_KEY)


def _by_position(
    target: BatchTable, names: Sequence[str], values: Sequence[str | None]
) -> dict[int, str | None]:
    """Return the values that are assigned to some columns by the positions of these."""
    found = {target.positions.get(fold(name), -1): value for name, value in zip(names, values, strict=False)}
    if -1 in found or not len(found) == len(names) == len(values):
        raise UnsupportedError("it does not assign one value to each of its columns")
    return found


def _checked(target: BatchTable, merge: Merge) -> Merge:
    """Return a merge whose clauses depend on one row each, and change no row's identity or referenced values."""
    clauses = (*merge.matched, *merge.unmatched)
    for text in (
        merge.condition,
        *(clause.condition for clause in clauses),
        *(v for clause in clauses for v in clause.values.values()),
    ):
        check_scalar(target, merge.alias, text or "")
    assigned = {fold(name) for clause in merge.matched for name in target.names(clause.values)}
    if not assigned.isdisjoint(map(fold, [*target.names(target.identity), *target.table.shard_key])):
        raise UnsupportedError("it changes the primary key or the shard key")
    deletes = any(clause.action is Action.DELETE for clause in merge.matched)
    if any(deletes or assigned & link.parent.reads for link in target.enforced.children):
        raise UnsupportedError("it removes values that a foreign key may reference")
    return merge


def check_scalar(target: BatchTable, alias: str, text: str) -> None:
    """Raise UnsupportedError unless expressions read only single columns of the current row."""
    reader = Reader(text)
    for at, lexeme in enumerate(reader.lexemes):
        name = fold(lexeme.identifier) if lexeme.kind in (Kind.WORD, Kind.QUOTED) else ""
        # FROM also occurs in `extract(… FROM …)` and IS DISTINCT FROM.
        is_query = reader.word(at) in _NOT_SCALAR and (
            reader.word(at) != "FROM" or reader.symbol(at - 1) == "("
        )
        is_row = (
            name in (fold(alias), "excluded")
            and name not in target.positions
            and reader.symbol(at + 1) != "."
        )
        if is_query or is_row or (lexeme.text == "*" and reader.symbol(at - 1) == "."):
            raise UnsupportedError("an expression reads more than single columns of its row")


def may_change_columns(statement: Statement, parameters: Parameters) -> bool:
    """Return whether other parameters may give the query of an INSERT other columns."""
    if not parameters or statement.verb != "INSERT" or statement.insert is None or statement.insert.is_values:
        return False
    values = parameters.values() if isinstance(parameters, Mapping) else parameters
    return "COLUMNS" in keywords(statement.text) or any(map(_has_fields, values))


def _has_fields(value: object) -> bool:
    """Return whether a parameter is a struct or a list of structs."""
    if isinstance(value, list | tuple):
        return _has_fields(next((item for item in value if item is not None), None))
    return isinstance(value, Mapping) or (isinstance(value, duck.Value) and "STRUCT" in str(value.type))
