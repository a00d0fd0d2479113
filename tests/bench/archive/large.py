"""This benchmark times base backups, a full restore and RESTORE TABLE for a large embedded database."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import click

from duckraft.engine.database import Database

from .workloads import Ask, catch_up, inserting, restore

_STEP_ROWS = 200_000
_PAYLOAD = " || ".join(f"md5((i * 4 + {part})::VARCHAR)" for part in range(4))
_SUMMARY = "SELECT count(*), bit_xor(hash(id, payload)) FROM big"
_CLIENTS = 2
_LOAD_S = 3.0
"""Clients insert for this long before the table is dropped."""


def run(folder: Path, megabytes: int) -> bool:
    """Print the backup and restore times, and return whether all restored data is correct."""
    archive = folder / "archive"
    with Database.open(folder / "data") as database, database.session() as session:

        def ask(sql: str) -> list[tuple[object, ...]]:
            return session.execute(sql).fetchall()

        rows = _fill(ask, folder / "data" / "shards", megabytes)
        click.echo(f"{rows:,} rows in files of {_megabytes(folder / 'data' / 'shards'):.0f} MB")
        _back_up("first base backup", archive, partial(ask, f"SET GLOBAL archive = '{archive}'"))
        _insert(ask, rows, rows := rows + rows // 100)
        ask("CHECKPOINT")
        catch_up(ask)
        _back_up("the next, with 1 % more rows", archive, partial(ask, "BACKUP"))
        is_whole = _restore_all(archive, folder / "restored", ask(_SUMMARY))
        begun = time.monotonic()
        ((_, verdict, *_),) = ask("VERIFY BACKUP")
        click.echo(f"{'VERIFY BACKUP':<32}{time.monotonic() - begun:6.1f} s   {verdict}")
        return _restore_table(database, ask, rows) and is_whole


def _fill(ask: Ask, shards: Path, megabytes: int) -> int:
    """Create the tables, fill `big` until the shard files reach the given size, and return its row count."""
    ask("CREATE TABLE big (id BIGINT, payload VARCHAR) SHARD BY HASH (id)")
    ask("CREATE TABLE other (id BIGINT, payload VARCHAR) SHARD BY HASH (id)")
    rows = 0
    while (size := _megabytes(shards)) < megabytes:
        step = _STEP_ROWS * (5 if size + 200 < megabytes else 1)
        _insert(ask, rows, rows := rows + step)
        ask("CHECKPOINT")
    return rows


def _insert(ask: Ask, first: int, end: int) -> None:
    ask(f"INSERT INTO big SELECT i, {_PAYLOAD} FROM range({first}, {end}) r(i)")


def _megabytes(folder: Path, pattern: str = "*.duckdb") -> float:
    return sum(file.stat().st_size for file in folder.glob(pattern)) / 1e6


def _back_up(what: str, archive: Path, do: Callable[[], object]) -> None:
    """Call a function that takes a base backup, and print its duration and the megabytes uploaded."""
    before, begun = _megabytes(archive, "*/blocks/*/*"), time.monotonic()
    do()
    took_s = time.monotonic() - begun
    click.echo(f"{what:<32}{took_s:6.1f} s   {_megabytes(archive, '*/blocks/*/*') - before:.0f} MB sent")


def _restore_all(archive: Path, folder: Path, expected: object) -> bool:
    """Time a restore of the whole archive, and return whether the table has the expected count and checksum."""
    begun = time.monotonic()
    restore(archive, folder)
    took_s = time.monotonic() - begun
    with Database.open(folder) as database, database.session() as session:
        is_right = session.execute(_SUMMARY).fetchall() == expected
    click.echo(f"{'duckraft restore':<32}{took_s:6.1f} s   {'the same rows' if is_right else 'WRONG ROWS'}")
    return is_right


def _restore_table(database: Database, ask: Ask, rows: int) -> bool:
    """Drop a table while clients insert into it, time RESTORE TABLE, and return whether its rows are correct.

    Other clients insert into a second table throughout.
    """

    def clients(table: str) -> list[Callable[[int], object]]:
        sql = f"INSERT INTO {table} VALUES (?, 'new')"
        sessions = [database.session() for _ in range(_CLIENTS)]
        return [lambda key, session=session: session.execute(sql, [key]) for session in sessions]

    loaded = ask(_SUMMARY)
    with inserting(clients("other")) as concurrent:
        with inserting(clients("big"), rows) as done:
            time.sleep(_LOAD_S)
            ask("DROP TABLE big")
        moment = math.floor((time.time() - 1) * 1000) / 1000
        begun_at = time.time()
        ask(f"RESTORE TABLE big AS OF '{datetime.fromtimestamp(moment, UTC)}'")
        ended_at = time.time()
    found = {key for (key,) in ask(f"SELECT id FROM big WHERE id >= {rows}")}
    must = {one.key for one in done if one.ended_at < moment}
    may = {one.key for one in done if one.begun_at <= moment}
    is_right = bool(must) and must <= found <= may and ask(f"{_SUMMARY} WHERE id < {rows}") == loaded
    waits_s = [one.ended_at - one.begun_at for one in concurrent if one.ended_at > begun_at]
    click.echo(
        f"{'RESTORE TABLE, under load':<32}{ended_at - begun_at:6.1f} s   {'right' if is_right else 'WRONG'}:"
        f" of {len(done):,} inserts it has {len(found):,}; {len(must):,} were acknowledged a second before the DROP"
        f"\n{len(waits_s):,} inserts into another table meanwhile, the slowest {max(waits_s, default=math.inf):.2f} s\n"
    )
    return is_right
