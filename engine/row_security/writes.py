"""Policies determine which conditions the rows of a write must meet, and when the rows need no check."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from ..access.privileges import TablePrivilege
from ..access.roles import Object
from ..catalog.objects import Table
from ..executor.privileges.uses import Trace
from ..gateway.connections.row_guard import Check, RowGuard
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import described_columns
from ..lazy import dataclass
from ..parser.classify import ROW_WRITES
from ..parser.lexer import significant
from ..parser.mentions import identifiers
from ..parser.statement import Statement
from ..parser.value_rows import parse_value_rows
from ..types import fold
from .conditions import Condition, Value, all_of
from .rewriter import Rewriter, unsupported

_MAX_INSPECTED_CHARACTERS = 100_000


@dataclass(frozen=True, slots=True)
class ListedValues:
    """An INSERT passes its policies if each of these values is that of a session parameter."""

    parameter: str
    literals: frozenset[str]
    user_parameters: frozenset[str]

    def match(self, expected: Value, given: Callable[[str], object]) -> bool:
        """Return whether all of an INSERT's values for a policy's column certainly equal the session's value.

        `given` looks up one of the user's parameters.
        """
        values = [*self.literals, *map(given, self.user_parameters)]
        return expected is not None and all(
            type(value) in (str, type(expected)) and str(value) == str(expected) for value in values
        )


def guards_of(
    gateway: Gateway, rewriter: Rewriter, statement: Statement, trace: Trace
) -> dict[Object, RowGuard]:
    """Return by table the row-level security filters and checks for the rows that a statement writes.

    Raises errors.Error.
    """
    verbs = {write.kind.name for write in (statement, *statement.nested_writes) if write.kind in ROW_WRITES}
    guards = {}
    for key in trace.protected if verbs else ():
        commands = {
            privilege
            for role, relation, privilege in trace.relations
            if (role, relation) == (trace.role, key)
        }
        table = gateway.placed.tables.get(key[1:])
        is_written = bool(commands - {TablePrivilege.SELECT}) or key in trace.inspected
        if table is None or not is_written or not gateway.catalog.access.policies_apply(trace.role, key):
            continue
        guard = _guard(rewriter, key, trace, verbs, commands)
        if rewriter.filters_target:
            guard = replace(guard, filters={statement.verb: ""})
            if statement.verb == "DELETE" or _preserves_conditions(
                gateway, table, statement, rewriter, trace
            ):
                continue
        if not table.is_distributed and any(
            name in identifiers(guard.text) for _, name in gateway.catalog.grouped
        ):
            hint = "The policy reads a distributed table. Distribute this table, too."
            raise unsupported("this write", key, hint)
        guards[key] = guard
    return guards


def _guard(
    rewriter: Rewriter, table: Object, trace: Trace, verbs: set[str], commands: set[TablePrivilege]
) -> RowGuard:
    """Build a table's `RowGuard`: the filters for the rows a write finds, and the checks on old and new rows."""

    def checks(command: str, *, is_new: bool = False) -> tuple[Check, ...]:
        return _checks(rewriter.conditions(trace.role, table, command, is_new=is_new))

    readable = checks("SELECT") if table in trace.inspected else ()
    changes = [command for command in (TablePrivilege.UPDATE, TablePrivilege.DELETE) if command in commands]
    filters = {
        str(command): all_of(rewriter.visible(table, trace, command))
        for command in changes
        if command in verbs
    }
    old, new = dict[str, tuple[Check, ...]](), dict[str, tuple[Check, ...]]()
    if "MERGE" in verbs or ("INSERT" in verbs and TablePrivilege.UPDATE in commands):
        filters["MERGE"] = all_of(rewriter.conditions(trace.role, table, "SELECT"))
        old = {str(command): checks(command) for command in changes}
    if TablePrivilege.UPDATE in commands:
        new["UPDATE"] = checks("UPDATE", is_new=True) + readable
    if TablePrivilege.INSERT in commands:
        is_unread = verbs == {"MERGE"} and not trace.returns_rows
        new["INSERT"] = checks("INSERT", is_new=True) + (() if is_unread else readable)
    return RowGuard(filters, old, new)


def _checks(conditions: Iterable[Condition]) -> tuple[Check, ...]:
    """Convert policy conditions to the (SQL, policy name) checks that written rows must pass."""
    return tuple(Check(condition.sql, condition.policy) for condition in conditions)


def _preserves_conditions(
    gateway: Gateway, table: Table, update: Statement, rewriter: Rewriter, trace: Trace
) -> bool:
    """Return whether an UPDATE needs no WITH CHECK, because USING implies it and no policy column is assigned."""
    (key,), parts = trace.protected, update.change
    old = {condition.sql for condition in rewriter.visible(key, trace, "UPDATE")}
    new = {condition.sql for condition in rewriter.conditions(trace.role, key, "UPDATE", is_new=True)}
    if parts is None or not new <= old:
        return False
    changed = {*(parts.clauses[0].columns or ()), *described_columns(gateway, table).generated, table.name}
    return identifiers(" ".join(old)).isdisjoint(map(fold, changed))


def listed_values(
    gateway: Gateway, rewriter: Rewriter, statement: Statement, trace: Trace
) -> Sequence[ListedValues] | None:
    """Return the listed values that must equal session values for an INSERT … VALUES to pass its policies.

    None means that only a check of the rows can tell.
    """
    is_short = statement.verb == "INSERT" and len(statement.text) < _MAX_INSPECTED_CHARACTERS
    rows = parse_value_rows(statement.head_and_returning[0]) if is_short else None
    table = None if rows is None else gateway.find_placed(rows.parts.name)
    if rows is None or table is None or {relation[1:] for relation in trace.protected} != {table.key}:
        return None
    (key,), insertable = trace.protected, described_columns(gateway, table).insertable
    names = [fold(name) for name in rows.parts.columns or (entry.column.name for entry in insertable)]
    exact = {
        fold(column.name)
        for column in table.columns
        if column.type in ("INTEGER", "BIGINT", "VARCHAR", "UUID")
    }
    conditions = rewriter.conditions(trace.role, key, "INSERT", is_new=True)
    found = []
    for condition in conditions + (
        rewriter.conditions(trace.role, key, "SELECT") if key in trace.inspected else []
    ):
        if (
            condition.equality is None
            or condition.equality[0] not in exact.intersection(names)
            or len(names) != len(rows.values)
        ):
            return None
        cells = set(rows.values[at := names.index(condition.equality[0])])
        if rows.casts[at] or not all(
            cell[0] in "$'" or (cell.isdecimal() and cell[0] != "0") for cell in cells
        ):
            return None
        literals = frozenset(significant(cell)[0].value for cell in cells if cell[0] != "$")
        found.append(
            ListedValues(
                condition.equality[1], literals, frozenset(cell[1:] for cell in cells if cell[0] == "$")
            )
        )
    return found
