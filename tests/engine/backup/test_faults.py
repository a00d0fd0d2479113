"""An unavailable, hung, full or corrupt store is reported, blocks no session, and causes no incorrect restore."""

from __future__ import annotations

import itertools
import os
import shutil
import signal
import sys
import threading
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from duckraft.engine.archive.directory_store import DirectoryStore
from duckraft.engine.archive.objects import Objects
from duckraft.engine.backup import archiver, shipper
from duckraft.engine.backup.archiver import Archiver
from duckraft.engine.backup.point_in_time import LATEST, Target, choose_base_backup, restore
from duckraft.engine.backup.service import archiver_of
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.wal.log_clock import now_us
from tests.engine.archive.seaweed import use_fake_credentials
from tests.faults.cluster.disks import Disk, can_mount
from tests.support import zygote
from tests.support.waiting import TIMEOUT_S, until

pytestmark = pytest.mark.timed

ROWS = "SELECT * FROM t ORDER BY id"


@pytest.fixture(autouse=True)
def _short_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shipper, "INTERVAL_S", 0.05)
    monkeypatch.setattr(archiver, "POLL_S", 0.1)
    monkeypatch.setattr(archiver, "CLOSE_S", 0.2)


class Shop:
    """A `Shop` is a database with an archive, and a record of its contents at several points in time."""

    def __init__(self, folder: Path, location: str) -> None:
        self.folder, self.location = folder, location
        self.moments: dict[int, object] = {}
        self._turns = itertools.count()
        self.database = Database.open(folder / "data", shards=2, threads=1)
        self.ask("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER) SHARD BY HASH (id)")
        self.archiver.configure(location=location)

    @property
    def archiver(self) -> Archiver:
        return archiver_of(self.database.gateway)

    def ask(self, sql: str) -> list[tuple[object, ...]]:
        with self.database.session() as session:
            return session.execute(sql).fetchall()

    def work(self) -> None:
        """Run writes and DDL, and let the WAL be truncated."""
        turn = next(self._turns)
        self.ask(f"INSERT INTO t (id, n) SELECT range + {10 * turn}, 0 FROM range(10)")
        self.ask(f"ALTER TABLE t ADD COLUMN c{turn} INTEGER DEFAULT {turn}")
        self.ask("UPDATE t SET n = n + 1")
        self.ask("CHECKPOINT")
        self.note()

    def note(self) -> None:
        self.moments[now_us()] = self.ask(ROWS)

    def restart(self, meanwhile: Callable[[], object] = lambda: None) -> None:
        self.database.close()
        meanwhile()
        self.database = Database.open(self.folder / "data", threads=1)

    def restored(self, target: Target = LATEST) -> list[tuple[object, ...]]:
        path = self.folder / "restored"
        restore(*choose_base_backup(Objects.open(self.location), target), path, target, threads=1)
        with Database.open(path, threads=1) as database, database.session() as session:
            rows = session.execute(ROWS).fetchall()
        shutil.rmtree(path)
        return rows

    def check(self) -> None:
        """Assert that the archive catches up by itself, and can restore every recorded point in time."""
        last_us = now_us()
        self.work()
        until(lambda: (status := self.archiver.status()).until_us > last_us and not status.error)
        self.archiver.flush()
        assert self.archiver.status().gaps == 0
        assert {time_us: self.restored(Target(time_us)) for time_us in self.moments} == self.moments

    def close(self) -> None:
        self.database.close()


@dataclass(frozen=True)
class Fault:
    """`told` is the status message during the fault. It is empty if only the lag grows."""

    location: str
    lasting: Callable[[], AbstractContextManager[object]]
    told: str


@contextmanager
def between(begin: Callable[[], object], end: Callable[[], object]) -> Iterator[None]:
    begin()
    try:
        yield
    finally:
        end()


@contextmanager
def hanging(part: str) -> Iterator[threading.Event]:
    """Block writes of keys with this part, as a hung network mount would. Yield a signal that one has arrived."""
    reached, over, write = threading.Event(), threading.Event(), DirectoryStore.write

    def wait_and_write(store: DirectoryStore, key: str, content: bytes) -> None:
        if part in key:
            reached.set()
            over.wait()
        write(store, key, content)

    with pytest.MonkeyPatch.context() as patch, between(over.clear, over.set):
        patch.setattr(DirectoryStore, "write", wait_and_write)
        yield reached


def unmounted(root: Path) -> AbstractContextManager[None]:
    away = root.with_name("away")
    return between(partial(root.rename, away), partial(away.rename, root))


@pytest.fixture(params=["unmounted", "full", "silent S3"])
def fault(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Fault]:
    root = tmp_path / "archive"
    if request.param == "unmounted":
        yield Fault(str(root), partial(unmounted, root), "there is no archive in")
    elif request.param == "full":
        if not can_mount():
            pytest.skip("no small disk can be mounted here")
        with closing(Disk(root, "16m")) as disk:
            yield Fault(str(disk.seen_from_here), partial(between, disk.fill, disk.free), "No space left")
    else:
        use_fake_credentials(monkeypatch)
        s3 = request.getfixturevalue("s3")
        stop, go_on = (partial(s3.process.send_signal, one) for one in (signal.SIGSTOP, signal.SIGCONT))
        yield Fault(s3.location(uuid.uuid4().hex), partial(between, stop, go_on), "")


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with closing(Shop(tmp_path, str(tmp_path / "archive"))) as shop:
        yield shop


@pytest.mark.slow
def test_writes_and_a_restart_succeed_during_an_outage_and_the_archive_catches_up(
    tmp_path: Path, fault: Fault
) -> None:
    def is_told() -> bool:
        status = shop.archiver.status()
        return fault.told in status.error and status.lag_s > 0.2 and status.waiting_bytes > 0

    with closing(Shop(tmp_path, fault.location)) as shop:
        with fault.lasting():
            shop.work()
            until(is_told)
            with pytest.raises(Error, match=f"{fault.told}|latest commits"):
                shop.archiver.flush(0.1)
            shop.restart()
            shop.work()
            until(is_told)
        shop.check()


@pytest.mark.slow
def test_a_kill_during_a_store_outage_loses_nothing(shop: Shop) -> None:
    script = """if True:
        import os, signal, sys
        from duckraft.engine.database import Database
        session = Database.open(sys.argv[1], threads=1).session()
        for sql in sys.argv[2:]:
            session.execute(sql)
        os.kill(os.getpid(), signal.SIGKILL)"""
    statements = [
        "UPDATE t SET n = 7",
        "CHECKPOINT",
        "ALTER TABLE t ADD k TEXT",
        "DELETE FROM t WHERE id < 5",
    ]
    command = [sys.executable, "-c", script, str(shop.folder / "data"), *statements]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    with unmounted(Path(shop.location)):
        shop.work()
        shop.restart(partial(zygote.run, command, env=environment, timeout=TIMEOUT_S))
        assert shop.ask("SELECT count(*), min(n), min(k) FROM t") == [(5, 7, None)]
        shop.note()
    shop.check()


@pytest.mark.slow
def test_a_hung_base_backup_yields_to_checkpoints_and_completes_correctly(shop: Shop) -> None:
    shop.work()
    with ThreadPoolExecutor(1) as pool, hanging("/blocks/") as reached:
        backup = pool.submit(shop.archiver.back_up)
        assert reached.wait(TIMEOUT_S)
        shop.work()
        began_us = now_us()
    assert min(file.position for file in backup.result().files if file.number >= 0) > began_us
    shop.check()


@pytest.mark.slow
def test_a_hung_base_backup_does_not_block_closing(shop: Shop) -> None:
    shop.work()
    with hanging("/blocks/") as reached:
        shop.archiver.configure(backup_interval_s=0.01)
        assert reached.wait(TIMEOUT_S)
        shop.archiver.configure(backup_interval_s=3600)
        shop.ask("UPDATE t SET n = 7")
        shop.note()
        shop.restart()
    shop.check()


@pytest.mark.slow
def test_a_small_spool_is_kept_when_other_files_fill_the_disk(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    usage = shutil.disk_usage(shop.folder)._replace(free=0)
    with unmounted(Path(shop.location)):
        shop.work()
        until(lambda: "there is no archive" in shop.archiver.status().error)
        with monkeypatch.context() as patch:
            patch.setattr(shutil, "disk_usage", lambda path: usage)
            with pytest.raises(Error, match="there is no archive"):
                shop.archiver.flush()
    shop.check()


@pytest.mark.slow
@pytest.mark.parametrize("how", ["damaged", "missing"])
def test_a_corrupt_spool_segment_leaves_a_gap_and_blocks_no_other(shop: Shop, how: str) -> None:
    def harm_the_largest() -> None:
        path = max(shop.folder.glob("data/archive/[0-9]*/[0-9]*"), key=lambda each: each.stat().st_size)
        corrupt(how, path, path)

    with unmounted(Path(shop.location)):
        shop.work()
        shop.restart(harm_the_largest)
        harmed_us = now_us()
    until(lambda: shop.archiver.status().backup_us > harmed_us)
    with pytest.raises(Error, match="does not cover"):
        shop.restored(Target(shop.moments.popitem()[0]))
    shop.check()


def files_of(shop: Shop, part: str) -> list[Path]:
    return sorted(path for path in Path(shop.location).glob(f"*/{part}/**/*") if path.is_file())


def corrupt(how: str, path: Path, other: Path) -> None:
    if how == "missing":
        path.unlink()
    else:
        path.write_bytes(other.read_bytes() if how == "swapped" else path.read_bytes()[:-1])


@pytest.mark.slow
@pytest.mark.parametrize("part", ["bases", "blocks", "log"])
def test_a_corrupt_missing_or_swapped_object_is_named_and_fails_the_restore(shop: Shop, part: str) -> None:
    shop.work()
    needed = shop.archiver.flush().name
    shop.work()
    shop.archiver.flush()
    shop.close()
    files = files_of(shop, part)
    path = next(each for each in files if part != "log" or each.name == needed)
    content = path.read_bytes()
    for how in ("damaged", "swapped", "missing"):
        corrupt(how, path, files_of(shop, "log")[0])
        with pytest.raises(Error) as caught:
            shop.restored()
        named = {"bases": "has no base backup", "log": "has a gap"} if how == "missing" else {}
        assert named.get(part, str(path.relative_to(shop.location))) in caught.value.message
        assert not (shop.folder / "restored").exists()
    path.write_bytes(content)
    assert shop.restored() == shop.moments[max(shop.moments)]


@pytest.mark.slow
@pytest.mark.parametrize("damaged", [0, 1])
def test_a_damaged_manifest_costs_only_its_own_backup(shop: Shop, damaged: int) -> None:
    shop.archiver.back_up()
    shop.work()
    path = files_of(shop, "bases")[damaged]
    shop.restart(partial(corrupt, "damaged", path, path))
    shop.archiver.back_up()
    shop.check()


@pytest.mark.slow
def test_a_backup_does_not_reuse_a_missing_chunk(shop: Shop) -> None:
    for path in files_of(shop, "blocks"):
        path.unlink()
    shop.archiver.back_up()
    shop.check()


@pytest.mark.slow
def test_a_failed_backup_frees_its_space_for_the_wal(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    write = DirectoryStore.write

    def fail_late(store: DirectoryStore, key: str, content: bytes) -> None:
        if "/blocks/" in key and key.endswith("/2"):
            raise Error("full")
        write(store, key, content)

    shop.work()
    before = files_of(shop, "blocks")
    monkeypatch.setattr(DirectoryStore, "write", fail_late)
    with pytest.raises(Error, match="full"):
        shop.archiver.back_up()
    assert files_of(shop, "blocks") == before
