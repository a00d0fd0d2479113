"""A change batch on a distributed table sends each replication group only the rows that the group stores.

The coordinator evaluates the source once, and checks foreign keys last. A group gets the statement with those rows as
its source (`finished_source.py`), and runs it like any other: as a change batch if it can. If the groups cannot all
take their rows at once, they are written in the order of their names. So they are if only the groups know the rows of
RETURNING.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import pyarrow as pa

from ...adapter import duck
from ...adapter.input_stream import registered_batch
from ...gateway.connections.transport import decoding_list
from ...gateway.constraints.enforced_keys import BoundForeignKey, Value
from ...gateway.constraints.finder import Finder
from ...gateway.constraints.group_references import check_written, has_parents, request_for
from ...gateway.participants import key_hashes
from ...gateway.participants.interface import BatchPart, Write, combined
from ...gateway.participants.key_hashes import Shards
from ...gateway.participants.time_literals import with_time_parameters
from ...gateway.results.result import Result
from ...gateway.results.row_references import exact_result
from ...gateway.shards.names import user_table
from ...parser.dml import Action, DmlParts
from ...parser.insert import InsertParts
from ...storage.failures import UnsupportedError
from ...storage.key_values import Key
from ...storage.row_selection import take
from ...transactions.shared_commits import MAX_BATCH_ROWS
from ...types import Column, fold, quote_identifier
from ...wal.rows import CHUNK_BYTES, ROWS_NAME
from ..returning import wants_exact
from ..returning_order import hash_of, in_order, without_mark
from ..write_target import WriteTarget
from .constraints import distinct_texts
from .evaluation import Evaluation, declining
from .finished_source import as_input, source_digest
from .normalization import with_conflict_columns
from .plans import SOURCE, BatchPlan
from .row_lookup import distinct_prefix, values_in, without_nulls
from .syntax import copies

_Sql = Callable[[int, str], str]
_Parents = list[tuple[BoundForeignKey, Mapping[int, set[Value]]]]


def distribute(evaluation: Evaluation) -> Result:
    """Write the evaluated source of a statement in the groups. Raises errors.Error, or UnsupportedError before that."""
    context, plan, source = evaluation.context, evaluation.plan, evaluation.valid_source()
    gateway, connections, table = context.gateway, context.connections, plan.target.table
    row_counts = None if connections.uploaded_rows is None else connections.uploaded_rows.row_counts
    participant = (finder := Finder(gateway, connections)).remote
    if row_counts is not None and plan.merge.matched and plan.merge.key is not None:
        source = source.slice(0, distinct_prefix(values_in(plan.target, source, plan.merge.key.positions)))
    if row_counts is not None and plan.returning:
        raise UnsupportedError("each execution has rows to return")
    if row_counts is None:
        source = _without_null_keys(plan, source)
    _check_supported(plan, source, has_policies=bool(connections.row_guards))
    with declining():
        shards = key_hashes.shards_of(gateway.internal_connection, table, source)
        positions, new = _new_rows(evaluation, source)
        write, rows = _write(evaluation, source), as_input(plan, source)
        take(
            rows, [0]
        )  # Arrow cannot rearrange some nested types, which must show before any group is written.
        is_insert_only = plan.verb == "INSERT" and not plan.merge.matched
        result = evaluation.returned(source) if plan.returning and is_insert_only else None
    plan.is_bound = True
    groups_return = bool(plan.returning) and result is None
    if shards is None or not participant.can_evaluate(f"{write.sql(0, '')} {plan.returning}"):
        raise UnsupportedError("a row has no shard, or the groups cannot evaluate an expression")
    found, count = key_hashes.by_shard(shards), 0
    parts = {shard: found[shard] for shard in sorted(found, key=table.groups.__getitem__)}
    places = tuple(sorted(table.placements[shard] for shard in parts))
    parents = [] if new is None else _parent_values(plan, new, shards[positions])
    if (
        row_counts is None
        and not groups_return
        and (written := _write_at_once(evaluation, write, rows, parts, parents)) is not None
    ):
        evaluation.note_last_value()
        return result or Result((), plan.tag(written), rowcount=written)
    with participant.writing([WriteTarget(table, places, is_batch=True)]):
        # The client is to learn which execution fails.
        if row_counts is not None and not all(
            has_parents(finder, *parent, locks=False) for parent in parents
        ):
            raise UnsupportedError("a referenced row is missing")
        participant.prepare_load(table)
        if groups_return:
            result = _write_returning(evaluation, write, rows, parts)
        elif row_counts is None:
            with participant.loader(write, CHUNK_BYTES) as load:
                count = sum(load(shard, rows.schema, iter([take(rows, own)])) for shard, own in parts.items())
        else:
            counts = dict[int, int]()
            for shard, own in parts.items():
                counts.update(
                    zip(
                        own.tolist(),
                        participant.write_executions(write, shard, take(rows, own)) or (),
                        strict=False,
                    )
                )
            if not counts:
                raise UnsupportedError("no group has run it as a change batch")
            row_counts += map(counts.get, range(max(counts) + 1))
            count = sum(counts.values())
    for link, values in parents:
        check_written(finder, link, values)
    evaluation.note_last_value()
    return result or Result((), plan.tag(count), rowcount=count)


def _write_returning(
    evaluation: Evaluation, write: Write, rows: pa.RecordBatch, parts: Mapping[int, Any]
) -> Result:
    """Send each group the rows at its positions, and return its RETURNING rows, those of an upsert in input order."""
    context, plan, connections = evaluation.context, evaluation.plan, evaluation.context.connections
    key = plan.target.at(plan.merge.key.positions if plan.merge.key and plan.verb == "INSERT" else ())
    mark, listed = hash_of(column.name for column in key), evaluation.statement.numbered.returning
    write = replace(write, returning=f"RETURNING {listed}" + f', {mark} AS "duckraft mark"' * bool(key))
    connections.wants_exact = wants_exact(context.returning_as_arrow, evaluation.statement.text, write.table)
    remote = Finder(context.gateway, connections).remote
    result = combined(
        "", [remote.write_returning(write, shard, take(rows, own)) for shard, own in parts.items()]
    )
    columns, returned = result.columns, result.fetchall()
    if key:
        with registered_batch(connections.gateway, ROWS_NAME, rows):
            query = f"SELECT {mark} FROM (SELECT {decoding_list(key, {})} FROM {ROWS_NAME})"
            marks = [found for (found,) in duck.rows(connections.gateway, query)]
        columns, returned = columns[:-1], in_order(marks, without_mark(returned))
    return exact_result(Result(columns, plan.tag(len(returned)), rows=returned, rowcount=len(returned)))


def _write_at_once(
    evaluation: Evaluation, write: Write, rows: pa.RecordBatch, parts: Mapping[int, Any], parents: _Parents
) -> int | None:
    """Send each group the rows at its positions in parallel, and return the count, or None without an effect."""
    context, plan, sent = evaluation.context, evaluation.plan, {}
    is_brief = context.connections.transactions.explicit is None
    for shard, positions in parts.items():
        references = [
            request_for(link, values[shard], write.table.groups[shard], "wait", is_brief=is_brief)
            for link, values in parents
            if shard in values
        ]
        if None in references:
            return None
        sent[shard] = BatchPart(take(rows, positions), [*filter(None, references)])
    if plan.draws:
        context.gateway.sequences.settle()  # Make the values durable before they are visible.
    remote = Finder(context.gateway, context.connections).remote
    return remote.write_batch(write, sent, _exclusive_keys(plan, evaluation.valid_source()))


def _exclusive_keys(plan: BatchPlan, source: pa.RecordBatch) -> set[Key] | None:
    """Return the keys that no other batch in the same commit may have, or None if this one has to commit alone."""
    if len(source) > MAX_BATCH_ROWS:
        return None
    if plan.merge.key is None or (plan.verb == "INSERT" and not plan.merge.matched):
        return set()  # A group declines a repeated key.
    keys = set(values_in(plan.target, source, plan.merge.key.positions))
    return keys if len(keys) == len(source) else None


def _without_null_keys(plan: BatchPlan, source: pa.RecordBatch) -> pa.RecordBatch:
    """Return a source without the rows that can neither match nor insert. Raises UnsupportedError if none is left.

    A group that got only such rows would leave the statement to DuckDB, and lock its whole table for that.
    """
    merge = plan.merge
    if merge.key is None or merge.unmatched or not merge.parts:
        return source
    if not (present := without_nulls(source, plan.target.names(merge.key.positions))):
        raise UnsupportedError("every key is NULL")
    return take(source, present) if len(present) < len(source) else source


def _check_supported(plan: BatchPlan, source: pa.RecordBatch, *, has_policies: bool) -> None:
    """Raise UnsupportedError unless the groups can run a statement without knowing of each other."""
    target, merge = plan.target, plan.merge
    if not target.table.shard_key:
        raise UnsupportedError("the table has no shard key")
    if target.enforced.uniques or (has_policies and (merge.matched or merge.unmatched)):
        raise UnsupportedError("the groups do not know of a unique key or a policy")
    referencing = {name for link in target.enforced.parents for name in link.child.reads}
    for clause in merge.matched:
        for at, value in clause.values.items():
            if fold(target.columns[at].name) in referencing and not (
                plan.verb == "INSERT" and copies(target, at, value)
            ):
                raise UnsupportedError("it computes the value of a foreign key")
    is_upsert = plan.verb == "INSERT" and any(clause.action is Action.UPDATE for clause in merge.matched)
    if (
        is_upsert
        and merge.key is not None
        and len(set(values_in(target, source, merge.key.positions))) < len(source)
    ):
        raise UnsupportedError("two rows have the same key")


def _new_rows(evaluation: Evaluation, source: pa.RecordBatch) -> tuple[list[int], pa.RecordBatch | None]:
    """Return all whole rows that the statement may insert, after the positions of their source rows."""
    plan = evaluation.plan
    if plan.verb == "INSERT":
        return list(range(len(source))), source
    return evaluation.unmatched_rows(source) if plan.unmatched else ([], None)


def _write(evaluation: Evaluation, source: pa.RecordBatch) -> Write:
    """Return the statement for the groups without RETURNING."""
    plan, statement = evaluation.plan, evaluation.statement.numbered
    target, connection = plan.target, evaluation.context.connections.gateway
    text, parameters = with_time_parameters(
        connection, statement.head_and_returning[0], evaluation.parameters
    )
    statement = with_conflict_columns(target, statement.with_text(text))
    if plan.verb == "INSERT" and statement.insert is not None:
        sql, columns = _insert_sql(plan, statement.insert), list(target.columns)
    elif statement.change is None:
        raise UnsupportedError("it has an unknown form")
    else:
        sql = _change_sql(plan, statement.text, statement.change)
        columns = (
            [Column(field.name, "") for field in source.column(SOURCE).type]
            if plan.merge.source_alias
            else target.at(plan.merge.key.positions if plan.merge.key else ())
        )
    return Write(target.table, sql, columns, parameters, is_serial=True, checked=source_digest(plan))


def _insert_sql(plan: BatchPlan, parts: InsertParts) -> _Sql:
    """Return the INSERT of whole rows."""
    target = plan.target
    if parts.verb == "INSERT OR REPLACE INTO" and len({*plan.assigned, *target.identity}) < len(
        target.columns
    ):
        raise UnsupportedError("it replaces only some columns")
    names = ", ".join(quote_identifier(column.name) for column in target.columns)
    head = f"{parts.verb} {user_table(target.table)} AS {quote_identifier(plan.merge.alias)} ({names})"
    return lambda _, rows: f"{head} SELECT * FROM {rows} {parts.tail}"


def _change_sql(plan: BatchPlan, text: str, parts: DmlParts) -> _Sql:
    """Return an UPDATE, DELETE or MERGE whose source or list of keys is replaced."""
    merge, replaced = plan.merge, parts.source or parts.condition
    if replaced is None or replaced.offset is None or merge.key is None:
        raise UnsupportedError("it has an unknown form")
    head, tail = text[len(parts.prefix.text) : replaced.offset], text[replaced.offset + len(replaced.text) :]
    if merge.source_alias:
        return lambda _, rows: f"{head}{rows} AS {quote_identifier(merge.source_alias)}{tail}"
    keys = ", ".join(map(quote_identifier, plan.target.names(merge.key.positions)))
    # The group must find the whole key in the list, and not a part of it in an equality.
    rest = "" if merge.is_key_only else f" AND ({merge.condition}) IS TRUE"
    return lambda _, rows: f"{head}({keys}) IN {rows}{rest}"


def _parent_values(plan: BatchPlan, rows: pa.RecordBatch, shards: Shards) -> _Parents:
    """Return each foreign key for which some new rows have values, with these values by the shard of their row."""
    found: _Parents = []
    for link in plan.target.enforced.parents:
        if not link.by_value:
            raise UnsupportedError("a foreign key links different types")
        keys = rows.select([name for name in rows.schema.names if fold(name) in link.child.reads])
        values = {
            shard: set(texts)
            for shard, positions in key_hashes.by_shard(shards).items()
            if (texts := distinct_texts(link.child, take(keys, positions)))
        }
        found += [(link, values)] if values else []
    return found
