"""Checks the staged rows of a write against row-level security policies (a `RowGuard`) before any shard changes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql
from ..catalog.objects import Table
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.connections.row_guard import Check, RowGuard
from ..gateway.gateway import Gateway
from ..gateway.participants.lookup import participant_of
from ..gateway.schema.columns import described_columns, stand_in
from ..gateway.shards.binding import view_name
from ..gateway.shards.names import user_table
from ..lazy import dataclass
from ..parser.dml import Action
from ..types import Row, quote_identifier
from .identity import old_name
from .staged_change import STEP, Step, staging_table, value_name

_GENERATING = "__duckraft_generating"


def without_row_security(connections: SessionConnections) -> AbstractContextManager[None]:
    """Suspend row-level security checks for the writes of a trigger or foreign key, which are not the user's."""
    return connections.guarded_by({})


def policy_checks(gateway: Gateway, connections: SessionConnections, table: Table) -> PolicyChecks | None:
    """Return the row-level security checks for the running statement's writes to a table, or None."""
    guard = connections.row_guards.get(table.key)
    return None if guard is None else PolicyChecks(gateway, connections, table, guard)


@dataclass(frozen=True, slots=True)
class PolicyChecks:
    """`PolicyChecks` raises ProgrammingError (42501) for a row that violates a policy."""

    gateway: Gateway
    connections: SessionConnections
    table: Table
    guard: RowGuard

    def visible(self, rows: str, verb: str) -> str:
        """Wrap a query of the table in the row-level security filter for this kind of write, and return the SQL.

        OFFSET 0 keeps DuckDB from evaluating the user's conditions on hidden rows.
        """
        condition, name = self.guard.filters[verb], quote_identifier(self.table.name)
        return f"SELECT * FROM ({rows}) AS {name} WHERE {condition} OFFSET 0" if condition else rows

    def check_inserted(self, relation: str) -> None:
        """Raise ProgrammingError if a row of an INSERT violates a policy, even one that will conflict."""
        values = {name: quote_identifier(name) for name in self._stored_columns()}
        self._check(self.guard.new_rows[Action.INSERT], values, relation)

    def check_staged(self, steps: Sequence[Step], stage: str, verb: str) -> None:
        """Raise ProgrammingError if a staged new row, or an old row of a MERGE, violates a policy."""
        for step in steps:
            rows, is_new = f"{stage} WHERE {STEP} = {step.number}", step.action is Action.INSERT
            old = {name: "NULL" if is_new else old_name(name) for name in self._stored_columns()}
            if verb == "MERGE" and not is_new:
                self._check(self.guard.old_rows[step.action], old, rows, is_old=True)
            if step.action is not Action.DELETE:
                assigned = {name: value_name(step.number, name) for name in step.columns}
                self._check(self.guard.new_rows[step.action], old | assigned, rows)

    def check_conflicts(self, relation: str, key: Sequence[str], *, has_condition: bool) -> None:
        """Raise an error if a row of an upsert conflicts with an existing row that row-level security hides.

        `key` has the unique key's expressions.
        """
        parts = ", ".join(f"{part} AS v{at}" for at, part in enumerate(key))
        same = " AND ".join(f"new.v{at} = old.v{at}" for at in range(len(key)))
        hidden = (
            f"SELECT {parts} FROM {user_table(self.table)} WHERE ({self.guard.filters['MERGE']}) IS NOT TRUE"
        )
        with self._staged(f"SELECT {parts} FROM {relation}") as new:
            if not self._rows(f"SELECT 1 FROM {new} AS new JOIN ({hidden}) AS old ON {same} LIMIT 1"):
                return
        if has_condition:
            raise NotSupportedError(
                f'cannot evaluate the WHERE of ON CONFLICT for a row of "{self.table.name}" that a policy hides',
                hint="Include the columns of the policy in the unique key.",
            )
        raise self._violation("", is_old=True)

    def _stored_columns(self) -> list[str]:
        """Return the names of the table's columns, except the generated ones."""
        return [entry.column.name for entry in described_columns(self.gateway, self.table).insertable]

    def _check(
        self, checks: Sequence[Check], values: Mapping[str, str], source: str, *, is_old: bool = False
    ) -> None:
        """Evaluate policy conditions on the rows of `source`, and raise 42501 for the first that one violates."""
        if not checks:
            return
        connection, table = self.connections.gateway, self.table
        cases = " ".join(f"WHEN ({check.sql}) IS NOT TRUE THEN {at}" for at, check in enumerate(checks))
        # The first table computes the generated columns, and the second one has the collations.
        with (
            stand_in(connection, table, described_columns(self.gateway, table), _GENERATING),
            self._staged(f"FROM {view_name(table)} LIMIT 0") as rows,
        ):
            duck.execute(
                connection,
                f"INSERT INTO temp.{_GENERATING} SELECT {', '.join(values.values())} FROM {source}",
            )
            duck.execute(connection, f"INSERT INTO {rows} FROM temp.{_GENERATING}")
            query = f"SELECT system.main.min(CASE {cases} END) FROM {rows} AS {quote_identifier(table.name)}"
            ((violated,),) = self._rows(query)
        if violated is not None:
            raise self._violation(checks[violated].policy, is_old=is_old)

    @contextmanager
    def _staged(self, query: str) -> Iterator[str]:
        """Store a query's rows in a staging table, yield its name, and drop it afterwards."""
        with staging_table(self.connections.gateway) as name:
            duck.execute(self.connections.gateway, f"CREATE TABLE {name} AS {query}")
            yield name

    def _rows(self, query: str) -> Sequence[Row]:
        """Run a policy's query over all shards, within the write's transaction, and return all its rows."""
        participant = participant_of(self.gateway, self.connections, self.table)
        with participant.reading(ComposedSql(((query, None),)), None, query) as source:
            return duck.rows(self.connections.gateway, source.sql)

    def _violation(self, policy: str, *, is_old: bool) -> ProgrammingError:
        """Return the error (42501) for a new or existing row that violates a row-level security policy."""
        row = "target" if is_old else "new"
        which = (policy and f' "{policy}"') + " (USING expression)" * is_old
        return ProgrammingError(
            f'{row} row violates row-level security policy{which} for table "{self.table.name}"',
            sqlstate="42501",
        )
