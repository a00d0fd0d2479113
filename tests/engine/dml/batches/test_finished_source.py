"""A group takes the source of a batch as its coordinator has evaluated it, and gets the same result without that."""

from collections import Counter

import pytest

from duckraft.engine.dml.batches import distribution
from duckraft.engine.dml.batches.evaluation import Evaluation
from duckraft.engine.dml.batches.local_write import LocalWrite
from duckraft.engine.wal.rows import INPUT_ROWS
from tests.engine.cluster.distributed.both import opened
from tests.engine.dml.batches.forms import FORMS, INSERTS, write, write_in_duckdb

_COLUMNS = "(tenant INTEGER, id BIGINT, amount INTEGER, note VARCHAR(20), PRIMARY KEY (tenant, id))"
_FILL = "INSERT INTO t SELECT range % 5, range, 1, 'old' FROM range(0, 900, 2)"


@pytest.fixture
def both():
    with opened("east", "west") as pair:
        pair.session.execute("SET dialect = 'postgresql'")  # Only this dialect keeps the declared length.
        pair.create("t", _COLUMNS, "SHARD BY HASH (tenant) ON GROUPS (east, west)")
        pair.session.execute("SET dialect = 'duckdb'")
        pair.change(_FILL)
        yield pair


@pytest.fixture
def steps(monkeypatch):
    """Count the evaluations of a source by coordinators and by groups, and the batches that groups write."""
    counts, query, buffer = Counter(), Evaluation._query, LocalWrite._buffer

    def counted(self, sql, name, *rest):
        if name == INPUT_ROWS:
            counts["coordinator" if self.plan.target.table.is_distributed else "group"] += 1
        return query(self, sql, name, *rest)

    monkeypatch.setattr(Evaluation, "_query", counted)
    monkeypatch.setattr(LocalWrite, "_buffer", lambda *given: counts.update(["written"]) or buffer(*given))
    return counts


def run(both, form, first):
    ids = range(first + 1000 * (form in INSERTS), first + 1000 * (form in INSERTS) + 200)
    assert write(both.session, form, ids) == write_in_duckdb(both.plain, form, ids)


@pytest.mark.slow_except(4)
@pytest.mark.parametrize("is_in_transaction", [False, True])
@pytest.mark.parametrize("form", FORMS)
def test_only_the_coordinator_evaluates_a_source(both, steps, form, is_in_transaction):
    if is_in_transaction:  # After its first batch, a transaction writes its groups one by one.
        both.session.execute("BEGIN")
    run(both, form, 300)
    steps.clear()
    run(both, form, 500)
    assert steps == {"coordinator": 1, "written": 2}
    both.check("FROM t")


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("form", ["merge", "delete listed", "overwrite"])
def test_a_group_that_does_not_know_the_digest_evaluates_the_rows(both, steps, monkeypatch, form):
    monkeypatch.setattr(distribution, "source_digest", lambda _: "of another release")
    run(both, form, 300)
    steps.clear()
    run(both, form, 500)
    assert steps == {"coordinator": 1, "group": 2, "written": 2}
    both.check("FROM t")


@pytest.mark.parametrize("rest", ["", "AND note = 'old' AND id % 4 = 0"])
@pytest.mark.parametrize("head", ["DELETE FROM t", "UPDATE t SET amount = id"])
def test_many_ids_of_one_tenant_are_a_batch_in_its_group(both, steps, head, rest):
    for first in (0, 400):
        both.change(f"{head} WHERE tenant = 2 AND id IN {tuple(range(first, first + 400))} {rest}")
    assert steps["written"] == 2
    both.check("FROM t")


def test_a_key_that_is_computed_from_the_source_arrives_beside_its_columns(both, steps):
    sql = (
        'UPDATE t SET amount = s.id, note = s."duckraft key 0"'
        """ FROM (SELECT unnest(?) AS id, 'new' AS "duckraft key 0")"""
        " AS s WHERE t.tenant = (s.id + 1) % 5 AND t.id = s.id + 1"
    )
    for first in (0, 400):
        both.change(sql, [list(range(first, first + 200))])
    assert (steps["written"], steps["group"]) == (4, 2)
    both.check("FROM t")


def test_a_type_that_arrow_has_only_as_metadata_reaches_the_groups(both):
    source = "(SELECT range AS id, 'POINT(1 2)'::GEOMETRY AS place FROM range(200)) AS s"
    for _ in range(2):
        both.change(f"UPDATE t SET note = s.place FROM {source} WHERE t.tenant = s.id % 5 AND t.id = s.id")
        both.check("FROM t")
