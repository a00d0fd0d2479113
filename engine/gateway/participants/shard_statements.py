"""A DML statement runs on the shards of a local table with the local keys enforced."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...adapter.composed_sql import ComposedSql, in_statement
from ...catalog.objects import Table, UniqueKey
from ...errors import ProgrammingError
from ...lazy import regex
from ...parser.insert import parse_insert
from ...parser.xmax import with_merge_xmax
from ...storage.keyed_writes import effect_of
from ...storage.mapped_keys import mapped_key
from ...types import Parameters
from ...wal.rows import ROWS_NAME
from ..results.result import Result
from .affected_rows import verb_of
from .statements import run_on_connection
from .unique_checks import check_keys
from .upserts import as_merge, check_upsert

if TYPE_CHECKING:
    from ...transactions.writer import ShardWriter
    from ..connections import SessionConnections
    from ..gateway import Gateway

_MAY_RESOLVE = regex(r"(?i)\b(?:conflict|replace|ignore)\b")


class ShardStatement:
    """A `ShardStatement` can run on any shard of its table. All methods raise errors.Error.

    `sql` is the text that the shards run and the WAL records. If it reads `ROWS_NAME`, `no_rows` is an empty relation
    with the same columns.
    """

    def __init__(
        self,
        gateway: Gateway,
        table: Table,
        text: ComposedSql,
        parameters: Parameters,
        no_rows: str = ROWS_NAME,
    ) -> None:
        self.sql = text.sql
        self._gateway = gateway
        self._table = table
        self._text = text
        self._parameters = parameters
        self._bindable = self.sql.replace(ROWS_NAME, no_rows, 1)
        self._resolved: Sequence[UniqueKey] = ()
        may_resolve = table.local_keys and _MAY_RESOLVE.search(self.sql) and verb_of(self.sql) == "INSERT"
        if may_resolve and (parts := parse_insert(self.sql)) is not None and parts.handles_conflicts:
            with in_statement(text):
                self.sql, self._resolved = as_merge(gateway, table, self._bindable, parts, parameters)

    @property
    def is_merged(self) -> bool:
        """Return whether the statement is an upsert that runs as a MERGE."""
        return bool(self._resolved)

    def run(
        self, connections: SessionConnections, writer: ShardWriter, *, returning: bool, suffix: str = ""
    ) -> Result:
        """Run the DML on one shard and return its result, without checking unique keys or logging it.

        `suffix` is a RETURNING clause.
        """
        ending = with_merge_xmax(suffix) if self.is_merged else suffix
        try:
            with writer.keyed.running(self.sql + ending, self._parameters) as sql:
                text = self._text if sql == self._text.sql else ComposedSql(((sql, None),))
                return run_on_connection(
                    connections, writer.connection, text, self._parameters, "", returning=returning
                )
        except ProgrammingError:
            if self.is_merged:
                with in_statement(self._text):
                    check_upsert(self._gateway, self._table, self._bindable + suffix, self._parameters)
            raise

    def check(self, writer: ShardWriter, rows: int) -> None:
        """Raise IntegrityError if the statement has duplicated a per-shard unique key. `rows` is its row count."""
        table = self._table
        if not rows or not (keys := table.local_keys):
            return
        effect = effect_of(self.sql)
        updates_key = writer.keyed.updates_key(table.key, effect)

        def may_violate(key: UniqueKey) -> bool:
            if effect.inserts and not (key in self._resolved and key.is_plain):
                return True
            is_set = effect.sets is None or not effect.sets.isdisjoint(mapped_key(table, key).words)
            return updates_key and (is_set or key.kind == "INDEX")  # An index may be on a generated column.

        check_keys(writer, table, list(filter(may_violate, keys)), rows)
