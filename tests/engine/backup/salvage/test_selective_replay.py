"""A salvaged copy has every transaction that is safe to replay, and the report lists the others."""

from __future__ import annotations

import shutil
from contextlib import ExitStack

import duckdb
import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.storage import operations
from duckraft.engine.transactions.writer import ShardWriter
from duckraft.proxy.node.salvage import salvage
from tests.engine.gateway.support import rows
from tests.engine.views.model import assert_current, assert_equal

from .support import without_rows

pytestmark = pytest.mark.slow

LOAD = "INSERT INTO t SELECT range, 0, range FROM range(10, 20)"


class Scenario:
    """A database with the rows 0 to 3 in `t` gets writes, some of which are logged without their rows."""

    def __init__(self, folder, stack):
        self._folder, self._stack = folder, stack
        self.database = stack.enter_context(Database.open(folder / "original", shards=2))
        self.session = self.database.session()
        self.run(
            "CREATE TABLE t (k INT PRIMARY KEY, n INT, v VARIANT) SHARD BY HASH (k)",
            "CREATE TABLE notes (id INT PRIMARY KEY, note TEXT) REFERENCE",
            "INSERT INTO t SELECT range, 0, range FROM range(4)",
        )

    def run(self, *statements):
        for sql in statements:
            rows(self.session, sql)

    def damage(self, *statements):
        """Run statements whose files of rows are lost on shard 1."""
        record = ShardWriter.record
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(
                ShardWriter,
                "record",
                lambda writer, each: record(writer, without_rows(each) if writer.number == 1 else each),
            )
            self.run(*statements)

    def salvage(self):
        """Salvage the database as a crash would leave it, switch to the copy, and return the records' outcomes."""
        crashed = shutil.copytree(self._folder / "original", self._folder / "crashed")
        self.report = salvage([crashed], self._folder / "copy")
        self.session = self._stack.enter_context(Database.open(self._folder / "copy")).session()
        return [record.outcome for record in self.report.records]

    def column(self, sql):
        return sorted(row[0] for row in rows(self.session, sql))


@pytest.fixture
def scenario(tmp_path):
    with ExitStack() as stack:
        yield Scenario(tmp_path, stack)


def test_an_intact_wal_is_replayed_whole(scenario):
    scenario.run("CHECKPOINT", LOAD, "BEGIN", "DELETE FROM t")
    assert scenario.salvage() == []
    assert scenario.column("SELECT count(*) FROM t") == [14]


@pytest.mark.parametrize("end", [["COMMIT"], ["PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'"]])
@pytest.mark.parametrize("last", ["20", "60000"])
def test_a_transaction_is_omitted_on_all_shards(scenario, end, last):
    load = f"INSERT INTO t SELECT range, 0, md5(range::TEXT) FROM range(10, {last})"
    scenario.damage("BEGIN", "INSERT INTO notes VALUES (1, 'lost')", load, *end)
    scenario.run("INSERT INTO notes VALUES (2, 'kept')", "INSERT INTO t VALUES (4, 0, 4)")
    assert scenario.salvage() == ["omitted"]
    assert (scenario.column("FROM t"), scenario.column("FROM notes")) == ([0, 1, 2, 3, 4], [2])
    assert {table.table for table in scenario.report.tables} == {"main.t", "main.notes"}
    scenario.run("BEGIN", "PREPARE TRANSACTION 'p'")  # The name is free again.


def test_a_transaction_that_one_shard_has_checkpointed_is_reported_as_partial(scenario):
    scenario.damage(LOAD)
    assert scenario.database.gateway.transactions.stores[0].checkpoint()
    assert scenario.salvage() == ["partial"]
    assert scenario.report.records[0].reason.endswith("its writes to shards 0")
    assert 4 < len(scenario.column("FROM t")) < 14


def test_an_update_is_replayed_on_the_rows_that_remain(scenario):
    scenario.damage(LOAD)
    scenario.run("UPDATE t SET n = n + k")
    assert scenario.salvage() == ["omitted", "replayed"]
    assert scenario.column("SELECT n FROM t") == [0, 1, 2, 3]


def test_writes_that_would_violate_a_key_are_omitted(scenario):
    scenario.run("CREATE TABLE children (k INT REFERENCES t)", "INSERT INTO notes VALUES (1, 'old')")
    scenario.damage("BEGIN", LOAD, "DELETE FROM notes WHERE id = 1", "COMMIT")
    scenario.run("INSERT INTO children VALUES (15)", "INSERT INTO notes VALUES (1, 'new')")
    assert scenario.salvage() == ["omitted"] * 3
    assert (scenario.column("FROM children"), scenario.column("SELECT note FROM notes")) == ([], ["old"])


def test_a_later_key_that_the_salvaged_rows_violate_is_reported(scenario):
    scenario.damage("BEGIN", LOAD, "UPDATE t SET n = k", "COMMIT")
    scenario.run("ALTER TABLE t ADD CONSTRAINT by_n UNIQUE (n)")
    scenario.salvage()
    assert scenario.report.tables[-1].problem == '4 rows violate "by_n", such as (n)=(0)'


def test_a_lost_backfill_leaves_the_column_and_the_writes_that_do_not_read_it(scenario):
    scenario.run(LOAD)
    scenario.damage("ALTER TABLE t ADD COLUMN r VARIANT DEFAULT random()")
    scenario.run("ALTER TABLE t RENAME r TO s", "ALTER TABLE t RENAME TO u", "UPDATE u SET n = 1")
    scenario.run("DELETE FROM u WHERE s::DOUBLE < 2")
    assert scenario.salvage() == ["partial", "omitted"]
    assert scenario.column("SELECT n FROM u WHERE s IS NOT NULL") == [1] * 14


def test_a_generated_column_is_lost_with_the_column_that_it_reads(scenario):
    scenario.run(
        "CREATE TABLE s (k INT, n INT, h AS (g + 1), g AS (-n)) REFERENCE",
        "INSERT INTO s VALUES (1, 0), (2, 0)",
    )
    scenario.damage("BEGIN", LOAD, "UPDATE s SET n = 5 WHERE k = 1", "COMMIT")
    scenario.run("DELETE FROM s WHERE h = 1")
    assert scenario.salvage() == ["omitted", "omitted"]
    assert scenario.column("FROM s") == [1, 2]


def test_not_null_is_skipped_if_an_omitted_write_had_made_it_possible(scenario):
    scenario.run("INSERT INTO notes VALUES (1, NULL)")
    scenario.damage("BEGIN", LOAD, "UPDATE notes SET note = 'set'", "COMMIT")
    scenario.run("ALTER TABLE notes ALTER note SET NOT NULL")
    assert scenario.salvage() == ["omitted", "partial"]
    assert scenario.column("SELECT note FROM notes") == [None]


@pytest.mark.parametrize(
    "change", ["ALTER note TYPE INT USING note::INT + random()", "ADD CHECK (note <> 'one')"]
)
def test_rows_that_later_ddl_rejects_are_moved_to_a_file(scenario, tmp_path, change):
    scenario.run("INSERT INTO notes VALUES (1, 'one')")
    scenario.damage("BEGIN", LOAD, "UPDATE notes SET note = '1'", "COMMIT")
    scenario.run(f"ALTER TABLE notes {change}", "INSERT INTO notes VALUES (2, '2')")
    assert scenario.salvage()[:2] == ["omitted", "partial"]
    assert scenario.column("FROM notes") == [2]
    (file,) = tmp_path.glob("copy/omitted/*-rejected-*.duckdb")
    with duckdb.connect(file) as rejected:
        assert rejected.sql("FROM notes").fetchall() == [(1, "one")]


def test_an_incremental_view_shows_the_salvaged_rows(scenario):
    query = "SELECT n, count(*) AS total FROM t GROUP BY n"
    scenario.run(f"CREATE INCREMENTAL MATERIALIZED VIEW totals AS {query}")
    scenario.damage(LOAD)
    scenario.run("UPDATE t SET n = 1", "REFRESH MATERIALIZED VIEW totals", "UPDATE t SET n = 2")
    scenario.salvage()
    assert_equal(scenario.session, "totals", query)
    scenario.run("REFRESH MATERIALIZED VIEW totals")
    assert_current(scenario.session, "totals", query)
    assert rows(scenario.session, "FROM totals") == [(2, 4)]


def test_a_lack_of_memory_omits_nothing_and_leaves_no_copy(scenario, tmp_path, monkeypatch):
    def fail(*_):
        raise OperationalError("out of memory", sqlstate="53200")

    monkeypatch.setattr(operations, "apply", fail)
    with pytest.raises(OperationalError, match="out of memory"):
        scenario.salvage()
    assert not (tmp_path / "copy").exists()


def test_a_subscriber_whose_rows_are_missing_continues_with_a_snapshot(scenario, tmp_path):
    scenario.run(f"SET GLOBAL archive = '{tmp_path}/archive'")
    position = rows(scenario.session, "SUBSCRIBE TO t UNTIL NOW")[-1][0]
    scenario.damage(LOAD)
    with pytest.raises(duckraft.Error) as raised:
        scenario.run(f"SUBSCRIBE TO t FROM '{position}' UNTIL NOW")
    assert raised.value.sqlstate == "XX001"
    assert "Run BACKUP" in raised.value.hint
    scenario.run("BACKUP")
    kinds = [row[4] for row in rows(scenario.session, "SUBSCRIBE TO t WITH SNAPSHOT UNTIL NOW")]
    assert kinds.count("snapshot") == 14
