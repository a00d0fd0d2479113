"""Builds the DuckDB queries of a change batch, which read Arrow or the statement's source, and no table.

Each query returns one row for each input row, in order, because DuckDB gives a single Arrow batch to one thread.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field

from ...gateway.connections.row_guard import Check, RowGuard
from ...gateway.connections.transport import decoding_list
from ...gateway.schema.generated_columns import with_generated
from ...lazy import dataclass
from ...parser.dml import Action, DmlParts
from ...parser.insert import InsertParts
from ...parser.lexer import Kind
from ...parser.mentions import identifiers
from ...parser.reader import Reader
from ...parser.returning import split_returning
from ...parser.sequences import may_advance_sequence
from ...parser.xmax import XMAX, query_with_xmax
from ...storage.failures import UnsupportedError
from ...types import INTEGER_TYPES, Column, fold, quote_identifier, quote_string
from ...wal.rows import ROWS_NAME
from ..key_conditions import KeyPart
from .syntax import Merge, When, check_scalar, copies, merge_of_change, merge_of_insert
from .tables import BatchTable

SOURCE = "duckraft source"
"""This struct column has a whole row of the source of an UPDATE, DELETE or MERGE."""
PROPOSED = "duckraft proposed "
"""This prefix and a position name a column of the proposed row of an upsert."""
NO_ACTION, NO_MATCH, INVALID = 0, -1, -2
"""The first column of a clause query has one of these, or the number of the clause that applies, counted from 1."""

_ACTION, _VISIBLE = '"duckraft action"', '"duckraft visible"'
_CHANGED_BY_ARROW = r"ENUM\(|UNION\(|TUPLE\(|AGGREGATE_STATE|VARIANT|INTERVAL"


@dataclass(slots=True, eq=False)
class BatchPlan:
    """A `BatchPlan` runs one statement, for one version of the catalog.

    - `source` returns whether each row is valid. For an INSERT, all columns of the table follow. For any other
      statement, the key follows, and the struct `SOURCE` if `merge` has a source alias.
    - `matched` and `unmatched` apply the clauses. They return an action, and all columns if a clause writes any.
      `matched` reads the old rows with `SOURCE` or the columns `proposed`, and `unmatched` only `SOURCE`.
    - `old` has the positions of the columns that must be read from old rows, and `assigned` those that may be set.
    - `copied` is None unless `matched` need not run: its one clause applies to all rows, and at most copies these
      columns from the proposed row. `is_blind` says that no old row must be read even to know whether it exists.
    - `draws` says that `source` may advance a sequence, and `serial` is the position of the only column that does.
    - `is_reusable` says that DuckDB may keep the plans of the queries, since they read no variable or setting by name.
    - `probes` fail if DuckDB would reject the source or RETURNING, and are cleared once they have run.
      `is_bound` is set once all other queries have.
    """

    target: BatchTable
    verb: str
    merge: Merge
    source: str
    matched: str = ""
    unmatched: str = ""
    returning: str = ""
    old: tuple[int, ...] = ()
    proposed: tuple[int, ...] = ()
    assigned: frozenset[int] = field(default_factory=frozenset)
    copied: frozenset[int] | None = None
    is_blind: bool = False
    draws: bool = False
    serial: int | None = None
    is_reusable: bool = False
    probes: tuple[str, ...] = ()
    is_bound: bool = False

    def tag(self, count: int) -> str:
        """Return the command tag of an execution that has changed so many rows."""
        return f"{'INSERT 0' if self.verb == 'INSERT' else self.verb} {count}"


def plan_insert(target: BatchTable, parts: InsertParts, guard: RowGuard | None) -> BatchPlan:
    """Plan an INSERT whose columns are not matched by name. Raises UnsupportedError."""
    given = tuple(target.positions.get(fold(name), -1) for name in parts.columns or target.positions)
    if -1 in given or len(set(given)) < len(given):
        raise UnsupportedError("its column list is invalid")
    merge, names = merge_of_insert(target, parts, given), ", ".join(f'"duckraft given {at}"' for at in given)
    query = _cast_values(target, parts, given) if parts.is_values else parts.query
    values = [f'"duckraft given {at}"' if at in given else None for at in range(len(target.columns))]
    rows = ", ".join(
        f"{_assigned(target, at, value)} AS {name}"
        for at, (name, value) in enumerate(zip(_quoted(target), values, strict=True))
    )
    checks = () if guard is None else guard.new_rows[Action.INSERT]
    source = _checked_rows(target, f"SELECT {rows} FROM ({query}\n) AS source({names})", checks, "{}")
    plan = BatchPlan(target, "INSERT", merge, source)
    omitted = [at for at in range(len(target.columns)) if at not in given]
    serials = [at for at in omitted if may_advance_sequence(target.defaults.get(target.columns[at].name, ""))]
    plan.serial = serials[0] if len(serials) == 1 and not may_advance_sequence(query) else None
    if not parts.is_values:
        plan.probes = (f"SELECT {', '.join(['NULL'] * len(given))} UNION ALL ({query}\n) LIMIT 0",)
    return _with_clauses(plan, guard, split_returning(parts.tail)[1] or "")


def _cast_values(target: BatchTable, parts: InsertParts, given: Sequence[int]) -> str:
    """Return a VALUES list with each value cast to its column, since a relation would unify the types of a column."""
    reader = Reader(parts.body)
    rows = reader.rows((reader.find(0, "VALUES") or 0) + 1)
    if parts.prefix or not rows or any(len(row) != len(given) for row in rows):
        raise UnsupportedError("its VALUES do not fit its columns")
    cast = (
        ", ".join(_assigned(target, at, value) for at, value in zip(given, row, strict=True)) for row in rows
    )
    return f"VALUES ({'), ('.join(cast)})"


def plan_change(target: BatchTable, parts: DmlParts, guard: RowGuard | None) -> BatchPlan:
    """Plan an UPDATE, DELETE or MERGE. Raises UnsupportedError."""
    merge = merge_of_change(target, parts)
    columns = target.at(merge.key.positions if merge.key else ())
    valid = [_is_comparable(part, column) for part, column in zip(merge.parts, columns, strict=True)]
    # DuckDB compares rows as structs, in which NULL equals NULL.
    valid += [
        f"({part.sql}\n) IS NOT NULL"
        for part, column in zip(merge.parts, columns, strict=True)
        if column.name not in target.required
    ]
    selected = [
        f'CAST(({part.sql}\n) AS {column.type}) AS "duckraft key {at}"'
        for at, (part, column) in enumerate(zip(merge.parts, columns, strict=True))
    ]
    if merge.source_alias:
        selected.append(f'system.main.struct_pack(*COLUMNS(*)) AS "{SOURCE}"')
    source = f"SELECT CAST({' AND '.join(valid)} AS TINYINT) AS {_ACTION}, {', '.join(selected)}"
    source += f" FROM {merge.source}\n" if merge.source else ""
    if merge.source_alias:
        is_changed = f"system.main.regexp_matches(system.main.typeof(\"{SOURCE}\"), '{_CHANGED_BY_ARROW}')"
        source = f"SELECT * REPLACE (CAST({_ACTION} = 1 AND NOT {is_changed} AS TINYINT) AS {_ACTION}) FROM ({source})"
    plan = BatchPlan(target, parts.verb, merge, f"{parts.prefix.text} {source}")
    if parts.returning is not None and parts.verb == "MERGE":
        raise UnsupportedError("it is a MERGE with RETURNING")
    return _with_clauses(plan, guard, "" if parts.returning is None else parts.returning.text)


def _is_comparable(part: KeyPart, column: Column) -> str:
    """Return the condition that a value equals no other value of a key column than its cast."""
    kinds = {column.type, '"NULL"', *(INTEGER_TYPES if column.type in INTEGER_TYPES else ())}
    if part.is_untyped or column.type.startswith("ENUM("):
        kinds.add("VARCHAR")
    return f"system.main.typeof({part.sql}\n) IN ({', '.join(map(quote_string, sorted(kinds)))})"


def _with_clauses(plan: BatchPlan, guard: RowGuard | None, returning: str) -> BatchPlan:
    """Complete a plan with the queries of its clauses and of RETURNING, and with the old columns that they need."""
    target, merge, every = plan.target, plan.merge, set(range(len(plan.target.columns)))
    updates = [set(clause.values) for clause in merge.matched if clause.action is Action.UPDATE]
    deletes = any(clause.action is Action.DELETE for clause in merge.matched)
    plan.assigned, plan.copied = frozenset().union(*updates), _copied(plan, guard)
    needed = {*target.identity, *(merge.key.positions if merge.key else ())}
    needed |= every - set.intersection(*updates) if updates else set()
    if (updates or deletes) and (capture := target.capture) is not None:
        captured = {fold(column.name) for delta in capture.deltas for column in delta.columns}
        needed |= every if capture.is_streamed else _positions(target, captured)
    if updates:
        needed |= _positions(
            target, {name for unique in target.enforced.uniques for name in unique.key.reads}
        )
    texts = [
        merge.condition,
        *(text or "" for clause in merge.matched for text in (clause.condition, *clause.values.values())),
    ]
    mentioned = {name for text in (*texts, "" if guard is None else guard.text) for name in _old_names(text)}
    needed |= (
        every if (deletes and returning) or not mentioned.isdisjoint(map(fold, target.generated)) else set()
    )
    plan.old = tuple(sorted(needed | _positions(target, mentioned)))
    plan.is_blind = (
        plan.copied is not None
        and bool(updates)
        and merge.key is target.keys[0]
        and len(plan.old) == len(target.identity)
        and not (target.capture or target.enforced.uniques or XMAX in returning)
    )
    if plan.verb == "INSERT":
        plan.proposed = tuple(
            sorted(_positions(target, {name for text in texts for name in identifiers(text)}))
        )
    if merge.matched:
        plan.matched = _matched_query(plan, guard)
    if merge.unmatched:
        checks = () if guard is None else guard.new_rows[Action.INSERT]
        plan.unmatched = _clause_query(
            target, merge.unmatched, _source_relation(merge), "", lambda _: "NULL", checks
        )
    if returning:
        plan.returning = _returning_query(target, merge.alias, returning)
        nulls = ", ".join(
            f"CAST(NULL AS {column.type}) AS {quote_identifier(column.name)}"
            for column in target.table.columns
        )
        # An aggregate cannot stand beside the column that is not grouped.
        rows = f"(SELECT {nulls}) AS {quote_identifier(merge.alias)}"
        plan.probes += (f"SELECT {returning}\n, {_quoted(target)[0]} FROM {rows} LIMIT 0",)
    return plan


def _copied(plan: BatchPlan, guard: RowGuard | None) -> frozenset[int] | None:
    """Return the columns that the clause for matched rows copies from the proposed row, or None if it does more."""
    target, merge = plan.target, plan.merge
    if len(merge.matched) != 1 or (clause := merge.matched[0]).condition or not merge.is_key_only:
        return None
    if clause.action is Action.NOTHING and plan.verb == "INSERT":
        return frozenset()
    if guard is not None or (clause.action is Action.UPDATE and plan.verb != "INSERT"):
        return None
    # A check holds if it reads only proposed values, which have passed it, or only old ones.
    proposed = {*clause.values, *(merge.key.positions if merge.key else ())}
    checked = (_positions(target, identifiers(check)) for check in target.checks)
    is_mixed = target.generated or any(
        not (read <= proposed or read.isdisjoint(clause.values)) for read in checked
    )
    is_checked = clause.action is not Action.UPDATE or len(proposed) == len(target.columns) or not is_mixed
    is_copy = all(copies(target, at, sql) for at, sql in clause.values.items())
    return frozenset(clause.values) if is_copy and is_checked else None


def _old_names(text: str) -> set[str]:
    """Return the folded names in expressions that may be columns of the old row."""
    lexemes = Reader(text).lexemes
    return {
        fold(lexeme.identifier)
        for at, lexeme in enumerate(lexemes)
        if lexeme.kind in (Kind.WORD, Kind.QUOTED)
        and [fold(lexeme.identifier) for lexeme in lexemes[max(at - 2, 0) : at]] != ["excluded", "."]
    }


def _matched_query(plan: BatchPlan, guard: RowGuard | None) -> str:
    """Return the query that applies the clauses to rows that exist."""
    target, merge = plan.target, plan.merge
    columns, alias = [decoding_list(target.at(plan.old), {})], quote_identifier(merge.alias)
    if plan.proposed:
        proposed = (
            f'{quote_identifier(target.columns[at].name)} := CAST("{PROPOSED}{at}" AS {target.columns[at].type})'
            for at in plan.proposed
        )
        columns.append(f'system.main.struct_pack({", ".join(proposed)}) AS "excluded"')
    old = f"SELECT {', '.join(columns)} FROM {ROWS_NAME}"
    if len(plan.old) == len(target.columns):
        old = with_generated(target.table, target.generated, old)
    first, checks = "", list[Check]()
    if guard is not None:
        actions = {clause.action for clause in merge.matched}
        conditions = [check.sql for action in actions for check in guard.old_rows.get(action, ())]
        conditions.append(guard.filters.get("MERGE" if plan.verb == "INSERT" else plan.verb) or "true")
        visible = " AND ".join(f"({condition}) IS TRUE" for condition in conditions)
        old = f"SELECT *, {visible} AS {_VISIBLE} FROM ({old}) AS {quote_identifier(target.table.name)}"
        first = f"WHEN NOT {_VISIBLE} THEN {INVALID} "
        checks += guard.new_rows[Action.UPDATE] if Action.UPDATE in actions else ()
    if merge.condition:
        first += f"WHEN ({merge.condition}) IS NOT TRUE THEN {NO_MATCH} "
    rows = f"({old}) AS {alias}" + (
        f" POSITIONAL JOIN {_source_relation(merge)}" if merge.source_alias else ""
    )

    def unchanged(at: int) -> str:
        return f"{alias}.{quote_identifier(target.columns[at].name)}" if at in plan.old else "NULL"

    return _clause_query(target, merge.matched, rows, first, unchanged, checks)


def _source_relation(merge: Merge) -> str:
    """Return the FROM item that has the columns of the source under its own name."""
    return f'(SELECT "{SOURCE}".* FROM {ROWS_NAME}) AS {quote_identifier(merge.source_alias)}'


def _clause_query(
    target: BatchTable,
    clauses: Sequence[When],
    rows: str,
    first: str,
    otherwise: Callable[[int], str],
    checks: Sequence[Check],
) -> str:
    """Return the query that applies clauses to `rows`. The WHEN branches in `first` precede those of the clauses."""
    numbered = dict(enumerate(clauses, 1))
    branches = " ".join(
        f"WHEN {clause.condition or 'true'}\nTHEN {number}" for number, clause in numbered.items()
    )
    action = f"CAST(CASE {first}{branches} ELSE {NO_ACTION} END AS TINYINT) AS {_ACTION}"
    writing = {
        number: clause
        for number, clause in numbered.items()
        if clause.action in (Action.UPDATE, Action.INSERT)
    }
    if not writing:
        return f"SELECT {action} FROM {rows}"

    def value(at: int) -> str:
        assigning = (
            item for item in writing.items() if item[1].action is Action.INSERT or at in item[1].values
        )
        cases = " ".join(
            f"WHEN {number} THEN {_assigned(target, at, clause.values.get(at))}"
            for number, clause in assigning
        )
        return f"CASE {_ACTION} {cases} ELSE {otherwise(at)} END" if cases else otherwise(at)

    values = ", ".join(f'{value(at)} AS "duckraft value {at}"' for at in range(len(target.columns)))
    named = f"SELECT * FROM (SELECT {action}, {values} FROM {rows}) AS new({_ACTION}, {', '.join(_quoted(target))})"
    is_kept = f"{_ACTION} NOT IN ({', '.join(map(str, writing))})"
    return _checked_rows(
        target, named, checks, f"CASE WHEN {is_kept} OR {{}} THEN {_ACTION} ELSE {INVALID} END"
    )


def _checked_rows(target: BatchTable, rows: str, policies: Sequence[Check], verdict: str) -> str:
    """Return a query for the verdict on each new row, followed by its columns.

    `verdict` has braces for the condition that the row satisfies its constraints and policies.
    """
    conditions = [
        *(f"{quote_identifier(name)} IS NOT NULL" for name in target.required),
        *(f"CAST({check} AS INTEGER) IS DISTINCT FROM 0" for check in target.checks),
        *(f"({check.sql}) IS TRUE" for check in policies),
    ]
    selected = [
        f"CAST({verdict.replace('{}', '(' + (' AND '.join(conditions) or 'true') + ')')} AS TINYINT)",
        *_quoted(target),
    ]
    if target.generated:  # DuckDB rejects a row for which it cannot compute them.
        selected.append(f"system.main.hash({', '.join(map(quote_identifier, target.generated))})")
    name = quote_identifier(target.table.name)
    return f"SELECT {', '.join(selected)} FROM ({with_generated(target.table, target.generated, rows)}) AS {name}"


def _returning_query(target: BatchTable, alias: str, returning: str) -> str:
    """Return the query for a RETURNING list over the written rows."""
    reader = Reader(returning)
    for first, end in reader.listed(0, reader.end):
        is_column = [reader.symbol(at) for at in range(first + 1, end, 2)] in ([], ["."]) and (
            end - first
        ) % 2
        # DuckDB names any other item of RETURNING differently from that of a query.
        if (
            not (is_column and reader.lexemes[end - 1].kind in (Kind.WORD, Kind.QUOTED, Kind.SYMBOL))
            and reader.word(end - 2) != "AS"
        ):
            raise UnsupportedError("a computed result column has no alias")
        name = fold(reader.lexemes[end - 1].identifier)
        if (
            not is_column
            and name not in target.positions
            and name in identifiers(returning[reader.lexemes[end - 1].end :])
        ):
            raise UnsupportedError("a result column refers to another, which only a query allows")
        if not (is_column and reader.symbol(end - 1) == "*"):
            check_scalar(target, alias, returning[reader.lexemes[first].start : reader.lexemes[end - 1].end])
    rows = with_generated(
        target.table, target.generated, f"SELECT {decoding_list(target.columns, {})} FROM {ROWS_NAME}"
    )
    ordered = ", ".join(quote_identifier(column.name) for column in target.table.columns)
    return query_with_xmax(returning, f"SELECT {ordered} FROM ({rows})", alias, ROWS_NAME)


def _assigned(target: BatchTable, at: int, value: str | None) -> str:
    """Return the SQL of a value, or for None of the default, in the type of a column."""
    column = target.columns[at]
    return f"CAST(({value or target.defaults.get(column.name, 'NULL')}\n) AS {column.type})"


def _quoted(target: BatchTable) -> list[str]:
    """Return the quoted names of the stored columns."""
    return [quote_identifier(column.name) for column in target.columns]


def _positions(target: BatchTable, names: Iterable[str]) -> set[int]:
    """Return the positions of those folded names that are stored columns."""
    positions: Mapping[str, int] = target.positions
    return {positions[name] for name in names if name in positions}
