"""These are short runs of `python -m tests.comparisons.row_security`, and leaks that its search must find."""

from __future__ import annotations

import psycopg
import pytest

from duckraft.engine.access.roles import Access
from duckraft.engine.dml.policy_checks import PolicyChecks
from duckraft.engine.executor.privileges.columns import ColumnSearch
from tests.engine.row_security.support import AS_TENANT, SETUP

from .comparison import compare
from .layouts import deployed
from .leaks import search

pytestmark = pytest.mark.slow

PLANTED = {
    "statistics": ("duckraft.engine.row_security.rewriter.READING_STATISTICS", frozenset()),
    "MERGE": (PolicyChecks, "visible", lambda _self, rows, _verb: rows),
    "views": (Access, "reader_of", lambda *_: ""),
    "RETURNING": (ColumnSearch, "_is_hidden", lambda *_: False),
    "partitions": ("duckraft.engine.cluster.partitions.query_division.apply_policies", lambda *_: None),
}


@pytest.mark.parametrize("layout", ["server", "groups", "replica"])
def test_policies_behave_as_in_postgresql(layout):
    with deployed(layout) as database:
        report = compare(database, seed=7, statements=150)
    assert not report.findings, str(report)
    assert report.outcomes["error 42501"] > 0


@pytest.mark.parametrize("layout", ["server", "groups", "replica"])
def test_hidden_data_does_not_leak(layout):
    with deployed(layout) as database:
        report = search(database, seed=7, statements=300)
    assert not report.findings, str(report)


@pytest.mark.parametrize("way", PLANTED)
def test_an_injected_leak_is_detected(way, monkeypatch):
    monkeypatch.setattr(*PLANTED[way])
    with deployed("server") as database:
        assert search(database, seed=7, statements=100, ways=[way]).findings


def test_a_migration_of_an_owner_under_force_reaches_all_rows():
    with deployed("server") as database, database.connect("boss") as connection:
        for sql in (*SETUP, "ALTER TABLE t OWNER TO app", "GRANT DEFINE ON SYSTEM TO app", *AS_TENANT):
            connection.execute(sql)
        connection.execute("ALTER TABLE t FORCE ROW LEVEL SECURITY")
        connection.execute("ALTER TABLE t ADD COLUMN number serial")
        with pytest.raises(psycopg.errors.StringDataRightTruncation):
            connection.execute("ALTER TABLE t ALTER body TYPE varchar(2)")
        assert connection.execute("SELECT count(number) FROM t").fetchone() == (2,)
