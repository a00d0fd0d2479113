"""Commits are replayed on one database, except those that fail or depend on a loss.

A transaction is omitted on all its shards, unless a shard's file has it already. A schema change is never omitted,
because the catalog and all later records rely on it. It runs without the statements that fail.

A lack of resources, a cancel, a failure of DuckDB and a record of an unknown format are raised, and never cause an
omission.
"""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from ...adapter import duck, hidden_databases
from ...adapter.table_info import generated_columns
from ...adapter.vacuum import vacuuming
from ...archive.changes import Commit
from ...catalog.capture import DECISIONS_TABLE, PREPARED_TABLE, Key
from ...errors import Error, InternalError, LogDamagedError, ProgrammingError
from ...parser.alter import Action, parse_alter
from ...parser.subscribe import format_table_name
from ...storage import operations
from ...storage.operations import Operation
from ...transactions.distributed.names import PREFIX
from ...transactions.distributed.steps import HOME
from ...types import Parameters, quote_identifier
from ...wal.rows import MissingRowsError, deserialize_batches
from ..replay import ArchiveReplayer, is_environment_error
from .effects import Effect, Verb, effect_of
from .losses import Loss, Losses
from .report import AffectedRecord, LoggedStatement, Outcome

_OMITTED_NAME = "omitted"


class _Step(NamedTuple):
    """This is the statement number `at` of a commit. Its rows are left out, since they may not fit into memory."""

    at: int
    shard: int
    effect: Effect
    parameters: Parameters


class SelectiveReplay:
    """This replays the commits of the named `database`, except the distributed transactions in `excluded`.

    It adds those that it omits, each with the reason. Afterwards `records` and `losses` describe the result.
    """

    def __init__(self, replayer: ArchiveReplayer, database: str, excluded: dict[str, str]) -> None:
        self.database = database
        self.path = replayer.path
        self.records: list[AffectedRecord] = []
        self.losses = Losses()
        self._replayer = replayer
        self._excluded = excluded

    def replay(self, commits: Sequence[Commit]) -> None:
        """Replay consecutive commits, together if none of them needs a decision. Raises errors.Error."""
        if not (all(map(self._is_unaffected, commits)) and self._try_together(commits)):
            for commit in commits:
                self._replay_single(commit)

    def _is_unaffected(self, commit: Commit) -> bool:
        """Return whether a commit certainly has nothing to do with what was omitted."""
        if not (self.losses.by_place or self._excluded):
            return True
        affected = {PREPARED_TABLE, DECISIONS_TABLE, *(table for _, table in self.losses.by_place)}
        return not any(
            effect.table in affected
            or effect.sources & affected
            or self.losses.constraining(effect, self._replayer.gateway.catalog)
            for effect in (effect_of(operation.sql) for _, operation in commit.operations())
        )

    def _try_together(self, commits: Sequence[Commit]) -> bool:
        """Replay all these commits or none, and return whether they were replayed."""
        by_shard = self._replayer.unapplied(commits)
        try:
            for number, unapplied in by_shard.items():
                self._replayer.execute(number, unapplied)
        except Error as error:
            self._roll_back(error)
            return False
        self._replayer.commit()
        return True

    def _roll_back(self, error: Error) -> None:
        """Undo an attempt on all shards, and raise its error unless the record is to blame."""
        self._replayer.roll_back()
        if is_environment_error(error) or error.sqlstate == InternalError.sqlstate:
            raise error

    def _replay_single(self, commit: Commit) -> None:
        """Replay or omit one commit, and record the consequences."""
        steps = [
            _Step(at, number, effect_of(operation.sql), operation.parameters)
            for at, (number, operation) in enumerate(self._operations(commit))
        ]
        if any(step.effect.is_ddl for step in steps):
            self._change_schema(commit, steps)
            return
        after = Losses(dict(self.losses.by_place))
        if reason := self._exclusion(commit) or self._dependency(steps, after):
            self._omit(commit, steps, reason)
        elif failure := self._try(commit, ()):
            self._omit(commit, steps, _first_line(failure[1]))
        else:
            self.losses = after
            incomplete = [
                step
                for step in steps
                if step.effect.verb in (Verb.UPDATE, Verb.DELETE)
                and after.on(step.shard, step.effect.table).lacks_rows
            ]
            self._report(commit, Outcome.REPLAYED, "it may have changed rows that are missing", incomplete)

    def _exclusion(self, commit: Commit) -> str:
        """Return why a group has omitted the distributed transaction of which a commit is a part, or ""."""
        names = self._distributed(commit) & self._excluded.keys() if self._excluded else ()
        return next((self._excluded[name] for name in names), "")

    def _dependency(self, steps: Sequence[_Step], losses: Losses) -> str:
        """Return why a transaction is unsafe. Otherwise return "", and leave its effects in `losses`."""
        for step in steps:
            if table := losses.read_by(step.shard, step.effect):
                return f"it reads what {format_table_name(table)} has lost"
            if table := losses.constraining(step.effect, self._replayer.gateway.catalog):
                return f"its keys depend on what {format_table_name(table)} has lost"
            losses.apply(step.shard, step.effect)
        return ""

    def _omit(self, commit: Commit, steps: Sequence[_Step], reason: str) -> None:
        """Leave out a transaction's writes. A prepared transaction thereby ends as by ROLLBACK PREPARED."""
        for name in self._distributed(commit):
            cause = f"it is part of {name}, which fails in {self.database or HOME}: {reason}"
            self._excluded.setdefault(name, cause)
        files = self._save_rows(commit)
        writes = [step for step in steps if not step.effect.is_bookkeeping]
        if failure := self._try(commit, {step.at for step in writes}):
            raise _indispensable(commit, failure[1])
        for step in writes:
            self.losses.omit(step.shard, step.effect)
        self._lose_generated_columns()
        if stored := sorted(commit.shards - self._replayer.unapplied([commit]).keys()):
            reason += f"; a checkpoint has stored its writes to shards {', '.join(map(str, stored))}"
        self._report(commit, Outcome.PARTIAL if stored else Outcome.OMITTED, reason, writes, files)

    def _change_schema(self, commit: Commit, steps: Sequence[_Step]) -> None:
        """Replay a schema change, without the failing statements that the catalog does not rely on."""
        skipped: set[int] = set()
        while failure := self._try(commit, skipped):
            step, error = steps[failure[0]], failure[1]
            reason, table = _first_line(error), step.effect.table
            if _is_dispensable(step.effect, error):
                skipped.add(step.at)
            elif self.losses.on(step.shard, table) and (file := self._set_aside(commit, step.shard, table)):
                reason += f'; the rows of this shard were moved to "{file}"'
            else:
                raise _indispensable(commit, error)
            self._report(commit, Outcome.PARTIAL, reason, [step])
        dependent = []
        for step in steps:
            if step.at in skipped:
                self.losses.omit(step.shard, step.effect)
                continue
            if self.losses.read_by(step.shard, step.effect):
                dependent.append(step)
            self.losses.apply(step.shard, step.effect)
        self._lose_generated_columns()
        self._report(commit, Outcome.REPLAYED, "this schema change reads what was lost", dependent)

    def _lose_generated_columns(self) -> None:
        """Extend the losses to the generated columns that read a lost one, which a statement need not name."""
        for number, table in [place for place, loss in self.losses.by_place.items() if loss.columns]:
            connection, name = self._replayer.connection(number), ".".join(map(quote_identifier, table))
            # The catalog may be that of a later record, so the shard is asked.
            with suppress(ProgrammingError):  # The table was dropped with its schema.
                described = duck.rows(connection, f"DESCRIBE {name}")
                self.losses.derive(number, table, generated_columns(connection, name, described))

    def _set_aside(self, commit: Commit, number: int, table: Key) -> str:
        """Move a table's rows on one shard into a file, and return its name, or "" if there are no rows.

        DDL may reject rows that an omitted transaction had corrected.
        """
        replayer, name = self._replayer, ".".join(map(quote_identifier, table))
        connection = replayer.connection(number)
        if not duck.rows(connection, f"SELECT 1 FROM {name} LIMIT 1"):
            return ""
        file = self._file(f"{commit.position}-rejected-{len(self.records)}.duckdb")
        with hidden_databases.new_file(connection, file, hidden_databases.STORAGE_VERSION) as database:
            duck.execute(connection, f"CREATE TABLE {database}.{quote_identifier(table[1])} AS FROM {name}")
        duck.execute(connection, f"DELETE FROM {name}")
        # ALTER … TYPE also converts deleted rows, until a checkpoint has freed them.
        with vacuuming(replayer.gateway.instance):
            replayer.gateway.transactions.stores[number].checkpoint()
        self.losses.by_place[number, table] = Loss(lacks_rows=True)
        return str(file)

    def _try(self, commit: Commit, skipped: Collection[int]) -> tuple[int, Error] | None:
        """Replay a commit without some statements. If one fails, undo all, and return its number and error."""
        for at, (number, operation) in enumerate(self._operations(commit)):
            try:
                if at not in skipped:
                    operations.apply(self._replayer.begin(number), operation)
            except Error as error:
                self._roll_back(error)
                return at, error
        self._replayer.commit()
        return None

    def _operations(self, commit: Commit) -> Iterator[tuple[int, Operation]]:
        """Yield the (shard, statement) pairs that the files lack, including those of a prepared transaction."""
        for number in sorted(self._replayer.unapplied([commit])):
            for logged in commit.parts.operations_on(number):
                for operation in operations.expanded(self._replayer.connection(number), logged):
                    yield number, operation

    def _distributed(self, commit: Commit) -> set[str]:
        """Return the names of the distributed transactions that a commit decides or ends."""
        names, gateway = _texts(commit, Verb.INSERT, DECISIONS_TABLE), self._replayer.gateway
        if ended := _texts(commit, Verb.DELETE, PREPARED_TABLE):
            heads = gateway.transactions.prepared.stored(gateway.instance)
            names |= {head.name for head in heads if head.transaction in ended}
        return {name for name in names if name.startswith(PREFIX)}

    def _report(
        self,
        commit: Commit,
        outcome: Outcome,
        reason: str,
        steps: Sequence[_Step],
        files: dict[int, str] | None = None,
    ) -> None:
        """Report these statements of a commit, if there are any. Internal ones are listed only if all are."""
        listed = [step for step in steps if step.effect.is_tracked] or steps
        if not listed:
            return
        statements = tuple(
            LoggedStatement(
                number,
                effect.verb.name,
                format_table_name(effect.table),
                effect.sql,
                parameters,
                (files or {}).get(at),
            )
            for at, number, effect, parameters in listed
        )
        self.records.append(
            AffectedRecord(self.database, commit.position, commit.transaction, outcome, reason, statements)
        )

    def _save_rows(self, commit: Commit) -> dict[int, str]:
        """Write the rows of a commit's statements to files, from which they can be redone, and return the paths."""
        files = {}
        for at, (_, operation) in enumerate(self._operations(commit)):
            if (rows := operation.rows) is not None and effect_of(operation.sql).is_tracked:
                with suppress(zlib.error):
                    content = rows.data if rows.format == "arrow" else zlib.decompress(rows.data)
                    file = self._file(f"{commit.position}-{at}.{rows.format}")
                    file.write_bytes(content)
                    files[at] = str(file)
        return files

    def _file(self, name: str) -> Path:
        """Return the path of a file for rows that the copy's tables lack."""
        (self.path / _OMITTED_NAME).mkdir(exist_ok=True)
        return self.path / _OMITTED_NAME / name


def _texts(commit: Commit, verb: Verb, table: Key) -> set[str]:
    """Return the strings among the parameters and rows of a commit's statements with this verb and target."""
    values: list[object] = []
    for _, operation in commit.operations():
        effect = effect_of(operation.sql)
        if (effect.verb, effect.table) == (verb, table):
            values += operation.parameters or ()
            for batch in deserialize_batches(operation.rows.data) if operation.rows else ():
                values += batch.column(0).to_pylist()
    return {value for value in values if isinstance(value, str)}


def _is_dispensable(effect: Effect, error: Error) -> bool:
    """Return whether a schema change leaves the table's columns and stored rows right without a failed statement."""
    if effect.verb is Verb.ALTER:
        return parse_alter(effect.sql).action is Action.SET_NOT_NULL
    has_no_rows = isinstance(error, MissingRowsError | LogDamagedError) and not effect.is_ddl
    return has_no_rows or effect.verb in (Verb.UPDATE, Verb.OTHER)


def _first_line(error: Error) -> str:
    """Return an error's message without DuckDB's suggestions."""
    return error.message.partition("\n")[0]


def _indispensable(commit: Commit, error: Error) -> LogDamagedError:
    """Return the error for a failed statement without which the shards would not match the catalog."""
    return LogDamagedError(
        f"record {commit.position} can be neither replayed nor omitted: {_first_line(error)}",
        hint="The shard files do not match the WAL. Restore a backup from before or after this record.",
    )
