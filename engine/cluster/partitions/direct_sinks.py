"""A sink's rows can bypass its node: writers stage them at their owners, and each group inserts its own.

The groups insert in the transaction of the sink's session, so the commit stays atomic. They do so only if the table
still has the layout by which the rows were split, and needs nothing that only a coordinator can do. Otherwise the sink
fetches the rows for an ordinary INSERT. Writers are not trusted: a row in the wrong group fails the commit.

`dbapi/sink_routing.py` splits the rows, and `group_staging.py` stores them.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import TYPE_CHECKING

import pyarrow as pa

from ...catalog.distributed import ByGroup
from ...dml.conflict import conflict_columns
from ...dml.duplicate_keys import report_duplicates
from ...dml.replayability import volatile_defaults
from ...dml.uploaded_rows import with_uploaded_rows
from ...errors import Error, OperationalError, QueryCanceledError
from ...executor.layout_changes import MovedError
from ...executor.privileges.permission import may_have_policies
from ...executor.remote.group_sessions import GroupSessions, is_node_unavailable
from ...executor.used_tables import reach_of
from ...gateway.constraints.enforced_keys import enforced_keys
from ...gateway.results.query_start import exact_arrow
from ...gateway.results.result import Result
from ...gateway.schema.columns import insertable_columns, sequence_defaults
from ...lazy import dataclass
from ...node_requests import Execute
from ...parser.partitions import Verb, malformed, partitions_sql
from ...parser.statement import Statement
from ...storage.row_files import RowFiles, spool_closed_error
from ...transactions.locks import Mode
from ...types import fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..distributed import coordinator
from ..distributed.connections.loads import send_ahead
from ..distributed.remote import attach
from ..distributed.routing import is_coordinated_here
from . import registry
from .group_staging import WRITTEN, file_references
from .owners import has_connection_limit, owners_of, recent_addresses

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...executor.context import Context


@dataclass(frozen=True, slots=True)
class StagedFile:
    """A `StagedFile` is in the group that is the table's `shard`. Its `schema` is serialized."""

    shard: int
    name: str
    rows: int
    schema: bytes


@dataclass(frozen=True, slots=True)
class Stagings:
    """These are a sink's staging areas on `nodes`, one for each group of `table`. They end with `sessions`."""

    name: str
    table: Table
    nodes: Sequence[str]
    sessions: GroupSessions

    def files(self, receipts: Sequence[str]) -> dict[str, StagedFile]:
        """Return the file of each receipt `shard:name`. Raises errors.Error if one is missing."""
        known: dict[str, StagedFile] = {}
        used = {receipt.partition(":")[0] for receipt in receipts}
        for shard in range(len(self.nodes)):
            if str(shard) in used:
                with self._request(shard) as listed:
                    known |= {f"{shard}:{row[0]}": StagedFile(shard, *row) for row in listed.fetchall()}
        if not known.keys() >= set(receipts):
            raise spool_closed_error()
        return {receipt: known[receipt] for receipt in receipts}

    def fetch(self, file: StagedFile, into: RowFiles) -> str:
        """Copy a file to this node, and return its name here. Raises errors.Error."""
        with self._request(file.shard, file.name) as rows:
            return into.add(rows.fetch_record_batch().schema, rows.batches())[0]

    @contextmanager
    def _request(self, shard: int, *file: str) -> Iterator[Result]:
        """Yield a staging area's list of files, or one file's rows. Raises OperationalError (55000) if that is lost."""
        node, sql = self.nodes[shard], partitions_sql(Verb.STAGED, self.name, *file)
        try:
            there, arrow = self.sessions.at(node), exact_arrow if file else None
            with closing(there.execute(self.table.groups[shard], sql, arrow=arrow)) as result:
                yield result
        except Error as error:
            if not is_node_unavailable(error) and error.sqlstate != "55000":
                raise
            raise OperationalError(
                f'the rows that were staged on node "{node}" are lost',
                sqlstate="55000",
                detail=error.message,
                hint="No rows were inserted. Write them to a new sink.",
            ) from None


def open_stagings(
    context: Context, stack: ExitStack, name: str, key: tuple[str, str]
) -> tuple[Stagings, str] | None:
    """Open a staging area at each owner of a table, and return them with the JSON by which writers find them.

    Return None if the rows have to be staged on this node.
    """
    table = context.gateway.placed.tables.get(key)
    if table is None or not isinstance(strategy := table.strategy, ByGroup):
        return None
    if not _groups_insert_alone(context, table) or has_connection_limit(context):
        return None
    sessions = stack.enter_context(closing(context.nodes.in_groups().lend()))
    name, known = registry.user_scoped_name(context, name), recent_addresses(context)
    try:
        nodes = owners_of(context, table)
        if not known.keys() >= set(nodes):
            return None
        for group, node in zip(table.groups, nodes, strict=True):
            sessions.at(node).execute(group, partitions_sql(Verb.STAGE, name)).close()
    except QueryCanceledError:
        raise
    except Error:  # An owner is unreachable, or runs an earlier release.
        return None
    routing = {
        "strategy": strategy.parts.to_json(),
        "numbers": strategy.numbers,
        "owners": [(group, node, known[node]) for group, node in zip(table.groups, nodes, strict=True)],
        "required": sorted(_required_columns(context, table)),
    }
    return Stagings(name, table, nodes, sessions), json.dumps(routing)


def _groups_insert_alone(context: Context, table: Table) -> bool:
    """Return whether inserts into a table need no trigger, policy, sequence or constraint that spans groups."""
    gateway, keys = context.gateway, enforced_keys(context.gateway, table)
    return bool(table.shard_key) and not (
        keys.uniques
        or keys.parents
        or reach_of(gateway, table.key).has_steps
        or may_have_policies(context)
        or sequence_defaults(gateway, table, ())
        or gateway.catalog.resharding.unfinished
    )


def _required_columns(context: Context, table: Table) -> set[str]:
    """Return the folded names of the columns whose defaults only the coordinator may compute."""
    volatile = volatile_defaults(context.gateway, insertable_columns(context.gateway, table))
    return {fold(name) for name in (*table.shard_key, *volatile)}


def write_to_group(context: Context, name: str, group: str, node: str) -> Result:
    """Pass a writer's rows to a group's staging area, and return their file and count. Raises errors.Error."""
    if (uploaded := context.connections.uploaded_rows) is None or context.gateway.groups is None:
        raise malformed()
    batches = uploaded.take()
    with closing(context.nodes.in_groups().lend()) as lent:
        send_ahead(lent.at(node), [group], batches)
        sql = partitions_sql(Verb.STAGE, registry.user_scoped_name(context, name), INPUT_ROWS)
        return Result(WRITTEN, "SELECT", rows=lent.at(node).execute(group, sql).fetchall(), rowcount=1)


def insert_in_groups(
    context: Context, stagings: Stagings, insert: str, files: Sequence[StagedFile]
) -> int | None:
    """Have each group run `insert` on its files, which have one schema, in the open transaction.

    Return the row count, or None without an effect if the rows need a coordinator. Raises errors.Error.
    """
    schema, statement = pa.ipc.read_schema(pa.py_buffer(files[0].schema)), Statement(insert)
    if not (_is_valid(context, stagings, schema) and is_coordinated_here(context, statement)):
        return None
    # Without rows, the statement still makes every check of privileges, columns and the transaction's state.
    with_uploaded_rows(context, pa.RecordBatchReader.from_batches(schema, []), lambda: context.run(insert))

    def run(*_: object) -> Result:
        if not _is_valid(context, stagings, schema):
            raise MovedError
        by_shard: dict[int, list[str]] = {}
        for file in sorted(files, key=lambda staged: stagings.table.groups[staged.shard]):
            by_shard.setdefault(file.shard, []).append(file.name)
        return Result((), "INSERT", rowcount=_load(context, stagings, insert, by_shard))

    try:
        result = coordinator.run(context, statement, None, run)
    except MovedError:
        return None
    if result is not None and (parts := statement.insert) is not None and parts.is_multirow_upsert:
        key = conflict_columns(context.gateway, stagings.table, parts)
        report_duplicates(
            context.connections, stagings.table, key, sum(file.rows for file in files) - result.rowcount
        )
    return None if result is None else result.rowcount


def _is_valid(context: Context, stagings: Stagings, schema: pa.Schema) -> bool:
    """Return whether rows of a schema are still staged on the primaries that can insert them alone."""
    before, table = stagings.table, context.gateway.placed.tables.get(stagings.table.key)
    return (
        table is not None
        and (table.groups, table.strategy.to_json()) == (before.groups, before.strategy.to_json())
        and _groups_insert_alone(context, table)
        and _required_columns(context, table) <= set(map(fold, schema.names))
        and owners_of(context, table) == stagings.nodes
    )


def _load(context: Context, stagings: Stagings, insert: str, by_shard: Mapping[int, Sequence[str]]) -> int:
    """Run the loads of all groups at once, and return their row count.

    They end in the order of `by_shard`, like those of any INSERT, because a group locks its keys when its load ends.
    """
    table, sessions, count = stagings.table, context.nodes.in_groups(), 0
    attach(context).lock_table(table, Mode.INTENTION_EXCLUSIVE, "wait")
    shard_sql = table.strategy.shard_sql(
        [f"CAST({quote_identifier(column.name)} AS {column.type})" for column in table.strategy.key]
    )
    misplaced = "system.main.error('a row was staged in a replication group that does not own its key')"
    receivers = [sessions.open_group(table.groups[shard]) for shard in by_shard]
    try:
        for shard, files in by_shard.items():
            send_ahead(sessions, [table.groups[shard]], [file_references(stagings.name, files)])
            checked = f"{insert} WHERE CASE WHEN {shard_sql} = {shard} THEN true ELSE {misplaced} END"
            sessions.begin_load(table.groups[shard], Execute(checked))
            sessions.note_write(table.groups[shard])
        for shard in by_shard:
            count += sessions.end_load(table.groups[shard])
    except BaseException:
        for receiver in receivers:
            with suppress(Error):
                receiver.upload_rows(None)  # This aborts a load that is still running.
        raise
    return count
