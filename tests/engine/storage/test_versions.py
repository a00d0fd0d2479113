"""A version has the net effect of a table's pending writes, never changes, and is shared until the next commit."""

import pytest

from duckraft.engine.database import Database
from duckraft.engine.storage.row_writes import RowFilter

TABLE = ("main", "t")
ID, V = ('"id"', "INTEGER"), ('"v"', "INTEGER")
INSERT, UPDATE, DELETE = (
    "INSERT INTO t (id, v) VALUES ({}, {})",
    "UPDATE t SET v = {1} WHERE id = {0}",
    "DELETE FROM t WHERE id = {}",
)
UPSERT = (
    "INSERT INTO t (id, v) SELECT range, {2} FROM range({0}, {1}) ON CONFLICT DO UPDATE SET v = excluded.v"
)


class Shard:
    """A `Shard` stores the rows 0 to 3 of `t`, each with the value 0, and keeps further writes pending."""

    def __init__(self, database, more_columns):
        database.close_tasks()
        self.execute = database.session().execute
        self.execute(f"CREATE TABLE t (id INT PRIMARY KEY, v INT{more_columns})")
        for sql in (INSERT.format(0, 1), UPDATE.format(0, 1), DELETE.format(0), UPSERT.format(0, 4, 0)):
            self.execute(sql)
        self.memtable = database.gateway.transactions.stores[0].memtable
        self.memtable.flush()

    def version_after(self, *statements):
        for sql in statements:
            self.execute(sql)
        return self.memtable.version().tables[TABLE]


@pytest.fixture
def shard(request, rows_stay_pending):
    with Database.open(shards=1, threads=1) as database:
        yield Shard(database, getattr(request, "param", ""))


def listed(changes):
    """Return the replaced keys, and the values of the new rows and of the patches by key."""

    def values(rows):
        pairs = [] if rows is None else [(row["id"], row.get("v")) for row in rows.to_pylist()]
        assert rows is changes.replaced or len(pairs) == len(dict(pairs))
        return dict(pairs)

    return set(values(changes.replaced)), values(changes.rows), values(changes.patches)


def where(*conditions):
    return [RowFilter(TABLE, condition) for condition in conditions]


def test_each_key_has_its_latest_row_from_point_writes_and_batches(shard):
    version = shard.version_after(
        *(UPDATE.format(0, 1), UPSERT.format(0, 3, 2), UPDATE.format(1, 3), DELETE.format(2)),
        *(DELETE.format(3), INSERT.format(3, 4), INSERT.format(9, 5), UPDATE.format(9, 6)),
    )
    assert listed(version.changes) == ({0, 1, 2, 3}, {0: 2, 1: 3, 3: 4, 9: 6}, {})


def test_writes_that_cancel_out_leave_no_changes(shard):
    assert shard.version_after(INSERT.format(9, 1), DELETE.format(9)).changes is None


def test_a_version_is_shared_until_a_commit_and_then_stays_as_it_was(shard):
    version = shard.version_after(UPDATE.format(0, 1), UPSERT.format(1, 3, 1))
    assert shard.version_after() is version
    assert shard.version_after(UPDATE.format(0, 2), DELETE.format(1), UPSERT.format(2, 4, 2)) is not version
    shard.memtable.flush()
    assert listed(version.changes) == ({0, 1, 2}, {0: 1, 1: 1, 2: 1}, {})


def test_a_version_fits_until_the_next_flush(shard):
    empty = shard.memtable.version()
    shard.execute(UPDATE.format(0, 1))
    version = shard.memtable.version()
    shard.execute(UPDATE.format(1, 1))
    assert shard.memtable.fits(version)
    assert not shard.memtable.version([("main", "other")]).tables
    shard.memtable.flush()
    assert not shard.memtable.fits(version)
    assert shard.memtable.fits(empty)


def test_a_version_includes_the_writes_that_are_being_flushed(shard):
    shard.version_after(UPSERT.format(0, 2, 1), INSERT.format(9, 1))
    with shard.memtable.frozen():
        version = shard.version_after(UPDATE.format(1, 2), DELETE.format(9))
    assert listed(version.changes)[1] == {0: 1, 1: 2}


@pytest.mark.parametrize("writes", [[UPSERT.format(0, 2, 7)], [UPDATE.format(0, 7), UPDATE.format(1, 7)]])
def test_only_a_filter_on_the_key_drops_replaced_keys(shard, writes):
    version = shard.version_after(*writes)
    assert listed(version.select(where({V: {0}}))) == ({0, 1}, {}, {})
    assert listed(version.select(where({ID: {1}}))) == ({1}, {1: 7}, {})
    assert listed(version.select(where({ID: {0}, V: {0}}, {ID: {1}}))) == ({0, 1}, {1: 7}, {})
    assert listed(version.select(where({ID: {3}}, {}))) == listed(version.changes)
    assert version.select(where({ID: {3}})) is None


@pytest.mark.parametrize("shard", [", list INT[]"], indirect=True)
def test_a_point_update_of_a_partial_row_is_a_patch_that_keeps_its_row(shard):
    version = shard.version_after(UPSERT.format(0, 2, 1), UPDATE.format(0, 2))
    _, rows, patches = listed(version.select(where({V: {2}})))
    assert (rows[0], patches) == (1, {0: 2})
