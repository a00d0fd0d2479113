"""A task survives a crash just before or after any of its catalog saves."""

from __future__ import annotations

import itertools
import shutil

import pytest

from duckraft.engine.catalog.store import CatalogStore
from duckraft.engine.database import Database
from tests.engine.cluster.resharding.support import (
    RANGES,
    check_row_placement,
    rows,
    session_with_table,
    shards_with_table,
)


@pytest.mark.slow
@pytest.mark.parametrize(
    "statements",
    [
        ["SPLIT SHARD 1 OF t AT (400)"],
        ["ALTER TABLE t SHARD BY HASH (id) SHARDS 2", "REVERSE TASK 1"],
        ["ALTER TABLE t REFERENCE"],
    ],
)
def test_each_copy_of_the_directory_finishes_the_task(tmp_path, statements):
    save, numbers = CatalogStore.save, itertools.count()

    def copy() -> None:
        # Only the task writes, and it is here: the files are as a crash would leave them.
        shutil.copytree(
            tmp_path / "live", tmp_path / f"crashed-{next(numbers)}", ignore=shutil.ignore_patterns("tmp*")
        )

    def saving(store, catalog) -> None:
        copy()
        save(store, catalog)
        copy()

    with Database.open(tmp_path / "live") as database, pytest.MonkeyPatch.context() as patch:
        session = session_with_table(database, f"SHARD BY {RANGES}")
        expected = rows(session)
        patch.setattr(CatalogStore, "save", saving)
        for sql in statements:
            session.execute(sql)

    crashed = sorted(tmp_path.glob("crashed-*"))
    assert len(crashed) > 16
    for path in crashed:
        with Database.open(path) as database:
            session = database.session()
            assert rows(session) == expected
            if database.catalog.resharding.tasks:
                session.execute("WAIT FOR TASK 1")
                if database.catalog.resharding.unfinished:
                    session.execute("CONFIRM TASK 1")
            assert rows(session) == expected
            assert shards_with_table(database) == set(database.catalog.table("main", "t").placements)
            check_row_placement(database)
        shutil.rmtree(path)
