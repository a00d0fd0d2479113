"""A salvage replays all databases of a copy, and then checks and reports the result.

A distributed transaction that one group omits is omitted by all that have it in their logs. Incremental views are
rebuilt from the salvaged rows. `directories.py` and `../clusters.py` supply the files and the logs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from ...adapter import duck
from ...catalog.objects import SCHEMA, Table
from ...catalog.store import CatalogStore
from ...gateway.constraints.verification import verifications
from ...gateway.gateway import Gateway
from ...parser.subscribe import format_table_name
from ..point_in_time import clear_directory, new_directory
from ..replay import ArchiveReplayer, BatchReplay, ReplayPolicy
from ..scratch_database import ScratchDatabase
from .losses import Loss
from .report import AffectedTable, SalvageReport
from .selective_replay import SelectiveReplay


def salvage_into[T](
    path: Path, copy: Callable[[ReplayPolicy], T], threads: int | None, memory_limit: str | None
) -> tuple[T, SalvageReport]:
    """Let `copy` fill a missing or empty directory, and return its result and the report. Raises errors.Error.

    It is called again whenever a group has omitted a transaction that another one may have replayed.
    """
    excluded: dict[str, str] = {}
    replays: list[SelectiveReplay] = []

    def policy(database: str, replayer: ArchiveReplayer) -> BatchReplay:
        replays.append(SelectiveReplay(replayer, database, excluded))
        return replays[-1].replay

    with new_directory(path):
        result, known = copy(policy), 0
        while known < len(excluded):
            known = len(excluded)
            replays.clear()
            clear_directory(path, keeps=True)
            result = copy(policy)
        records = tuple(record for replay in replays for record in replay.records)
        tables: list[AffectedTable] = []
        for replay in replays:
            # Opening finishes interrupted DDL, and proves that the copy is usable.
            with ScratchDatabase(path, threads, memory_limit).opened(replay.path) as gateway:
                tables += dict.fromkeys(_affected_tables(gateway, replay))
            if records:
                _invalidate_views(CatalogStore(replay.path))
        report = SalvageReport(records, tuple(tables))
        report.save(path)
    return result, report


def _affected_tables(gateway: Gateway, replay: SelectiveReplay) -> Iterator[AffectedTable]:
    """Yield the losses of a database's tables, and the violations of the keys from and to them."""
    affected = partial(AffectedTable, replay.database)
    for table in gateway.catalog.ready_tables():
        if not (loss := replay.losses.of(table.key)):
            continue
        yield affected(format_table_name(table.key), _described(loss))
        for check in verifications(gateway, table):
            with gateway.flushed_connection() as connection:
                ((count, value),) = duck.rows(connection, check.query)
            if count:
                problem = f'{count} rows violate "{check.name}", such as ({check.parts})=({value})'
                yield affected(format_table_name(check.table.key), problem)


def _described(loss: Loss) -> str:
    """Return a loss in words."""
    problems = {
        "rows may be missing": loss.lacks_rows,
        "deleted or replaced rows may remain": loss.has_stale_rows,
        f"values may differ in {', '.join(sorted(loss.columns))}": loss.columns,
    }
    return "; ".join(text for text, applies in problems.items() if applies)


def _invalidate_views(store: CatalogStore) -> None:
    """Have incremental views rebuilt, by changing the versions from which their states' names are derived."""
    catalog = store.load()
    version = catalog.version + 1

    def renewed(table: Table) -> Table:
        return replace(table, version=version) if table.schema == SCHEMA else table

    tables = {key: renewed(table) for key, table in catalog.tables.items()}
    grouped = {key: replace(entry, table=renewed(entry.table)) for key, entry in catalog.grouped.items()}
    store.save(replace(catalog, version=version, tables=tables, grouped=grouped))
