"""Two shards that lose power or are killed, at any call that changes their logs, also while they recover from that.

What was acknowledged is there afterwards, and of every transaction all or nothing. DuckDB's files change in checkpoints
only, between these calls, so they are as they are.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from pathlib import Path
from random import Random

import pytest

from duckraft.engine.catalog.model import REFERENCE_SHARD
from duckraft.engine.errors import Error, NotShownError
from duckraft.engine.storage import duck, shard
from duckraft.engine.storage import log as shard_log
from duckraft.engine.storage.directory import sync_directory
from duckraft.engine.storage.log import ShardLog
from duckraft.engine.transactions.transactions import Transactions
from duckraft.engine.transactions.writer import ShardWriter
from tests.engine.crashing_disk import CrashingDisk, KilledError

SHARDS = (REFERENCE_SHARD, 0)
DATABASE = "0123456789abcdef0123456789abcdef"

Row = tuple[int, int]
"""A shard, and the number of a transaction that has put a row there."""


def table(number: int) -> str:
    """The table of a shard, for SQL."""
    return shard.qualified(number, "main", "t")


def file_of(files: Path, number: int) -> Path:
    return files / f"{number}.duckdb"


def make_files(files: Path) -> None:
    """The shards' files, with empty tables."""
    files.mkdir()
    with duck.open_instance(threads=1) as instance:
        for number in SHARDS:
            shard.create(instance, number, file_of(files, number), DATABASE)
            duck.execute(instance, f"CREATE TABLE {table(number)} (number INTEGER)")
            duck.execute(instance, f"CHECKPOINT {shard.alias(number)}")


class Node:
    """Both shards, open. logs, files: the directories of their logs and of their files."""

    def __init__(self, logs: Path, files: Path, segment_bytes: int) -> None:
        self.instance = duck.open_instance(threads=1)
        self.transactions = Transactions(lambda _: nullcontext())
        try:
            for number in SHARDS:
                shard.attach(self.instance, number, file_of(files, number), DATABASE)
                log = ShardLog.open(
                    logs / str(number),
                    database_id=DATABASE,
                    shard=number,
                    sync=lambda descriptor: os.fdatasync(
                        descriptor
                    ),  # As it is by then: the disk replaces it.
                    segment_bytes=segment_bytes,
                )
                self.transactions.add_shard(number, log, self.instance)
            self.transactions.recover(self.instance)
        except BaseException:
            self.close()
            raise

    @property
    def has_failed(self) -> bool:
        return any(store.failure is not None for store in self.transactions.stores.values())

    def rows(self) -> list[Row]:
        """All there are, in order."""
        queries = [f"SELECT {number}, number FROM {table(number)}" for number in SHARDS]
        return sorted(duck.rows(self.instance, " UNION ALL ".join(queries)))

    def write(self, rows: Sequence[Row]) -> None:
        """Commit these rows in one transaction."""
        transaction = self.transactions.begin("test")
        for home, number in rows:
            connection = self.instance.cursor()
            writer = ShardWriter(self.transactions.stores[home], connection, transaction.id, rebuilds=False)
            transaction.writers[home] = writer
            writer.begin()
            writer.execute(f"INSERT INTO {table(home)} VALUES ({number})")
        try:
            self.transactions.commit(transaction)
        finally:
            for writer in transaction.writers.values():
                writer.connection.close()

    def close(self) -> None:
        """Without a checkpoint. A process that was killed only gives up what it had open."""
        for store in self.transactions.stores.values():
            with suppress(KilledError):
                store.close()
        self.instance.close()


class Work:
    """Writes, checkpoints and restarts by chance, and looks after each crash what is there."""

    def __init__(self, path: Path, seed: int, share: float) -> None:
        self.rng = Random(seed)
        self.logs, self.files = path / "logs", path / "files"
        self.segment_bytes = self.rng.choice((1, 300, 1000))
        self.committed: list[Row] = []
        self.undecided: list[Row] = []
        """Of the transaction that is being committed."""
        self.is_killed = False
        self.disk = CrashingDisk(self.logs, self.rng, self.look, share)

    def run(self, count: int) -> None:
        make_files(self.files)
        with self.disk.watched():
            self.logs.mkdir()
            sync_directory(self.logs.parent)
            self.disk.is_killed = self.kill
            self.node = self.opened()
            for number in range(count):
                step = self.rng.choice((self.write, self.write, self.write, self.checkpoint, self.restart))
                try:
                    step(number)
                except KilledError:
                    self.restart(number)
            self.node.close()

    def kill(self) -> bool:
        self.is_killed = self.is_killed or self.rng.random() < 0.01
        return self.is_killed

    def look(self, copy: Path) -> None:
        """A crash has left these logs."""
        copy.mkdir(exist_ok=True)
        files = copy.with_name("files after a crash")
        shutil.copytree(self.files, files)
        node = Node(copy, files, self.segment_bytes)
        self.check(node)
        node.close()
        shutil.rmtree(files)

    def check(self, node: Node) -> None:
        assert node.rows() in (self.committed, sorted(self.committed + self.undecided))

    def opened(self) -> Node:
        """The shards after a restart, at which the process may be killed again."""
        while True:
            self.is_killed = False
            with suppress(KilledError):
                node = Node(self.logs, self.files, self.segment_bytes)
                self.check(node)
                self.committed, self.undecided = node.rows(), []
                return node

    def write(self, number: int) -> None:
        """Commit on one shard or on both, perhaps while the disk is full."""
        homes = self.rng.choice((SHARDS, SHARDS, SHARDS[:1], SHARDS[1:]))
        full = self.rng.choice((0.0, 0.0, 0.2))
        self.disk.is_full = lambda: self.rng.random() < full
        self.undecided = [(home, number) for home in homes]
        try:
            self.node.write(self.undecided)
        except NotShownError:
            pass
        except Error as error:
            if self.is_killed:  # The log's way to say so.
                raise KilledError from error
            if error.sqlstate != "53100" or not error.outcome_known:
                raise
            self.undecided = []
        self.disk.is_full = lambda: False
        self.committed, self.undecided = sorted(self.committed + self.undecided), []
        if self.node.has_failed:
            self.restart(number)

    def checkpoint(self, _: int) -> None:
        self.node.transactions.checkpoint()

    def restart(self, _: int) -> None:
        self.disk.is_full = lambda: False
        self.node.close()
        self.node = self.opened()


@pytest.mark.quick_cases(1)
@pytest.mark.parametrize("seed", range(2))
def test_no_crash_costs_what_was_acknowledged_or_leaves_a_half(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    monkeypatch.setattr(shard_log, "_PREALLOCATED_BYTES", 100)
    Work(tmp_path, seed, share=0.004).run(30)
