"""Operations run on the private copy, and the rows are caught that they bring into some tables and take out of them.

Each runs as it stands in the log, in a transaction of its own. Before it, the rows that it may reach are noted as gone;
behind it, these and all that the transaction has added are noted as come. DuckDB numbers the rows that an open
transaction has added apart from all others, so neither step scans the table.
Promises: rows wait in temporary tables, which DuckDB moves to the disk when memory is short.
Leaves to others: which tables, and when their shards tell the truth about them (`decoder.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from ...archive.changes import Commit
from ...catalog.model import Table
from ...gateway.gateway import Gateway
from ...lazy import dataclass
from ...running.dml.columns import insertable_columns
from ...shards.definitions import unique_keys
from ...shards.names import table_on, use_shard
from ...sql.fingerprint import number_parameters
from ...sql.parameters import parameters_in
from ...sql.target import name_of_target
from ...storage import duck, interruption, settings
from ...storage.operations import MOST_JOINED, RUN_PREPARED, Operation, apply, expanded, joined
from ...storage.rows import CHUNK_BYTES
from ...types import quote_identifier
from . import reach
from .netting import values_of

_ADDED = 1 << 54
"""The rows that an open transaction has added have higher numbers than this, and no others."""

_Numbered = tuple[int, Operation]
"""An operation, behind the number of its commit among those that are run together."""


@dataclass(slots=True)
class Caught:
    """Where the rows of one table wait. table: as it is `stored` now. conflicts: known of it since its last upsert."""

    name: str
    table: Table
    conflicts: reach.Conflicts | None = None
    steps: int = 0
    """How many operations have noted rows as gone, since there were none."""
    is_empty: bool = True


class Capture:
    """The one connection to the private copy on which this is done. All methods raise errors.Error."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self.connection = gateway.instance.cursor()
        self._shard: int | None = None
        settings.settle(self.connection)

    def begin(self, number: int, table: Table, rows: str) -> Caught:
        """A place for the rows of a table. rows: a query with its columns."""
        caught = Caught(f"temp.main.{quote_identifier(f'duckraft caught {number}')}", table)
        self.execute(
            f"CREATE TEMP TABLE {caught.name} AS SELECT 0 AS change, 0 AS sign, 0 AS step, 0::BIGINT AS number, *"
            f" FROM ({rows}) one({', '.join(values_of(table))}) LIMIT 0"
        )
        return caught

    def note(self, caught: Caught, change: int, sign: int, rows: str) -> None:
        """Note all rows of a query as come (1) or gone (-1)."""
        self.execute(f"INSERT INTO {caught.name} SELECT {change}, {sign}, 0, 0, * FROM ({rows})")
        caught.is_empty = False

    def forget(self, caught: Caught) -> None:
        """The rows that wait have been told."""
        if not caught.is_empty:
            self._empty(caught.name)
            if caught.conflicts is not None and caught.conflicts.trial is not None:
                self._empty(caught.conflicts.trial)
            caught.is_empty, caught.steps = True, 0

    def run(self, commits: Sequence[Commit], catching: Sequence[Caught]) -> None:
        """Run commits, and catch their rows under their places in the list."""
        for shard, operations in _by_shard(self.connection, commits):
            if shard != self._shard:
                use_shard(self.connection, shard)
                self._shard = shard
            here = {one.table.key: one for one in catching if shard in one.table.placements}
            target_of = self._targets(here)
            for key, some in groupby(operations, key=lambda one: target_of(one[1])):
                if key is None:
                    for operation in joined(operation for _, operation in some):
                        interruption.check()
                        apply(self.connection, operation)
                else:
                    self._catch(here[key], shard, some)

    def execute(self, sql: str) -> None:
        """Run a statement."""
        duck.execute(self.connection, sql)

    def _defined(self, caught: Caught) -> Table:
        return self._gateway.catalog.tables[caught.table.key]

    def _empty(self, name: str) -> None:
        """DELETE would not give the room back."""
        self.execute(f"CREATE OR REPLACE TEMP TABLE {name} AS FROM {name} LIMIT 0")

    def _targets(self, here: dict[tuple[str, str], Caught]) -> Callable[[Operation], tuple[str, str] | None]:
        """What tells of an operation which of these tables it changes, if any."""
        schemas = {one.name.lower() for one in self._gateway.catalog.definitions if one.kind == "SCHEMA"}

        def target_of(operation: Operation) -> tuple[str, str] | None:
            sql = operation.sql[: operation.head or None]
            name = name_of_target(sql) if here and reach.verb_of(sql) is not None else None
            if name is None:
                return None
            # Of two parts the first is the database, unless it is a schema. Our own is on every shard.
            has_schema = len(name) > 2 or (len(name) == 2 and name[0].lower() in {*schemas, "duckraft"})
            key = (name[-2].lower() if has_schema else "main", name[-1].lower())
            return key if key in here else None

        return target_of

    def _catch(self, caught: Caught, shard: int, operations: Iterable[_Numbered]) -> None:
        table = table_on(shard, caught.table.schema, caught.table.name)
        caught.is_empty = False
        if any(column.name.lower() == "rowid" for column in self._defined(caught).columns):
            for change, operation in operations:  # The column hides DuckDB's numbers.
                self.note(caught, change, -1, f"SELECT {_listed(caught.table)} FROM {table}")
                apply(self.connection, operation)
                self.note(caught, change, 1, f"SELECT {_listed(caught.table)} FROM {table}")
            return
        for is_listed, some in groupby(operations, key=lambda one: _lists_rows(one[1])):
            waiting = list(some)
            step = MOST_JOINED if is_listed else 1
            for start in range(0, len(waiting), step):
                interruption.check()
                if is_listed:
                    self._catch_listed(caught, table, waiting[start : start + step])
                else:
                    self._catch_one(caught, table, *waiting[start])

    def _catch_listed(self, caught: Caught, table: str, inserts: Sequence[_Numbered]) -> None:
        """Many small inserts at once: the order of the new rows tells whose they are."""
        changes = [change for change, operation in inserts for _ in range(reach.listed_rows(operation))]
        change = f"unnest(CAST('{changes}' AS INTEGER[]))"
        self.execute("BEGIN")
        for operation in joined(operation for _, operation in inserts):
            apply(self.connection, operation)
        self.execute(
            f"INSERT INTO {caught.name} SELECT * FROM (SELECT {change}, 1, 0, 0) POSITIONAL JOIN"
            f" (SELECT {_listed(caught.table)} FROM {table} WHERE rowid > {_ADDED} ORDER BY rowid)"
        )
        self.execute("COMMIT")

    def _catch_one(self, caught: Caught, table: str, change: int, operation: Operation) -> None:
        reached = self._reach(caught, table, operation)
        select = f"rowid, {_listed(caught.table)} FROM"
        come = f"SELECT {change}, 1, 0, {select} {table} WHERE rowid > {_ADDED}"
        self.execute("BEGIN")
        if reached.rows is not None:
            caught.steps += 1
            gone = f"SELECT {change}, -1, {caught.steps}, {select} {reached.rows}"
            sql = f"{reached.prefix}\nINSERT INTO {caught.name} {gone}"
            parameters = parameters_in(sql, operation.parameters)
            apply(self.connection, replace(operation, sql=sql, parameters=parameters))
            numbers = f"SELECT number FROM {caught.name} WHERE step = {caught.steps}"
            come += f" UNION ALL SELECT {change}, 1, 0, {select} {table} WHERE rowid IN ({numbers})"
        apply(self.connection, operation)
        if not reached.are_gone:
            self.execute(f"INSERT INTO {caught.name} {come}")
        self.execute("COMMIT")

    def _reach(self, caught: Caught, table: str, operation: Operation) -> reach.Reach:
        sql = number_parameters(operation.sql)
        if reach.verb_of(sql) != "INSERT":
            return reach.of_change(sql, table)
        if reach.only_adds(sql):
            return reach.Reach(None)
        if caught.conflicts is None:
            caught.conflicts = self._conflicts(caught, table)
        return reach.of_upsert(sql, table, caught.conflicts)

    def _conflicts(self, caught: Caught, table: str) -> reach.Conflicts:
        insertable = {
            one.column.name.lower(): one for one in insertable_columns(self._gateway, self._defined(caught))
        }
        keys = unique_keys(self.connection, caught.table)
        keyed = {name.lower() for key in keys for name in key}
        if not keyed <= insertable.keys():
            return reach.Conflicts(keys, frozenset(), None)
        trial = f'{caught.name[:-1]} trial"'
        self.execute(
            f"CREATE OR REPLACE TEMP TABLE {trial} AS SELECT {_listed(caught.table)} FROM {table} LIMIT 0"
        )
        return reach.Conflicts(keys, frozenset(name for name in keyed if insertable[name].default), trial)


def stored(gateway: Gateway, table: Table) -> Table:
    """A table without its generated columns. Their values change with settings and macros, without a commit."""
    return replace(table, columns=tuple(one.column for one in insertable_columns(gateway, table)))


def rows_of(table: Table) -> str:
    """A query for all rows of a table in the private copy."""
    places = (table_on(home, table.schema, table.name) for home in table.homes)
    return " UNION ALL ".join(f"SELECT {_listed(table)} FROM {place}" for place in places)


def _listed(table: Table) -> str:
    return ", ".join(quote_identifier(column.name) for column in table.columns)


def _lists_rows(operation: Operation) -> bool:
    """Whether it is an INSERT that adds just the rows which it lists."""
    return bool(operation.head) and operation.sql[:11].upper() == "INSERT INTO"


def _by_shard(
    connection: duck.Connection, commits: Sequence[Commit]
) -> Iterator[tuple[int, list[_Numbered]]]:
    """Their operations, as many of one shard together as memory allows. No shard reads another."""
    waiting: dict[int, list[_Numbered]] = {}
    size_bytes = 0
    for number, commit in enumerate(commits):
        for shard, logged in commit.operations():
            if logged.sql == RUN_PREPARED:  # It reads rows that the waiting operations may insert.
                yield from waiting.items()
                waiting, size_bytes = {}, 0
            for operation in expanded(connection, logged):
                waiting.setdefault(shard, []).append((number, operation))
                size_bytes += len(operation.sql) + (0 if operation.rows is None else len(operation.rows.data))
                if size_bytes > CHUNK_BYTES:
                    yield from waiting.items()
                    waiting, size_bytes = {}, 0
    yield from waiting.items()
