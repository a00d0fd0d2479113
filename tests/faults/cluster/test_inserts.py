"""Inserting clients record their outcomes, and an audit compares these with the table."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.waiting import until

from . import inserts
from .inserts import InsertOutcome, Inserts
from .processes import WAIT_TIMEOUT_S, Cluster, alone

ACKNOWLEDGED, REFUSED, UNKNOWN = InsertOutcome


@pytest.fixture
def told() -> Inserts:
    """Return two unstarted clients, the first with four recorded outcomes and the second with one."""
    found = Inserts({"n1": "duckraft://x@127.0.0.1:1", "n2": "duckraft://x@127.0.0.1:2"}, clients=1)
    for client, answers in zip(
        found.clients, ([ACKNOWLEDGED, REFUSED, UNKNOWN, ACKNOWLEDGED], [UNKNOWN]), strict=True
    ):
        for n, answer in enumerate(answers):
            client.sent_s.append(100.0 + n - 0.1 * (n + 1))
            client.ended_s.append(100.0 + n)
            client.told.append(answer)
    return found


@pytest.mark.parametrize("unknown", [[], [(0, 2)], [(0, 2), (1, 0)]])
def test_an_insert_with_an_unknown_outcome_may_be_present_or_absent(
    told: Inserts, unknown: list[tuple[int, int]]
) -> None:
    audit = told.audit([(0, 0), (0, 3), *unknown])
    assert (audit.lost, audit.wrong) == (0, ())


@pytest.mark.parametrize(
    ("rows", "lost", "wrong"),
    [
        ([(0, 0)], 1, ["lost: 1 of client 0 at n1, such as 3 at 103.000 s"]),
        ([], 2, ["lost: 2 of client 0 at n1, such as 0 at 100.000 s, 3 at 103.000 s"]),
        ([(0, 0), (0, 1), (0, 3)], 0, ["refused, yet there: 1 of client 0 at n1, such as 1 at 101.000 s"]),
        ([(0, 0), (0, 3), (1, 7)], 0, ["never sent: 1 of client 1 at n2, such as 7"]),
        ([(0, 0), (0, 3), (0, 3)], 0, ["twice: 1 rows are there more than once"]),
    ],
)
def test_the_audit_detects_violations(
    told: Inserts, rows: list[tuple[int, int]], lost: int, wrong: list[str]
) -> None:
    audit = told.audit(rows)
    assert (audit.lost, list(audit.wrong)) == (lost, wrong)


def test_first_acknowledged_counts_only_inserts_after_the_mark_on_the_given_nodes(
    told: Inserts,
) -> None:
    assert told.mark() == {0: 4, 1: 1}
    assert told.first_acknowledged({0: 0, 1: 0}, ["n1", "n2"], 1) == 100.0
    assert told.first_acknowledged({0: 1, 1: 0}, ["n1", "n2"], 1) == 103.0
    with pytest.raises(TimeoutError):
        told.first_acknowledged({0: 0, 1: 0}, ["n2"], 0.01)


def test_latency_and_errors_are_reported_for_a_time_interval(told: Inserts) -> None:
    assert told.longest_wait_s(100.5, 101.9) == pytest.approx(0.3)
    assert told.longest_wait_s(103.5, 104.0) == 0
    assert [
        told.errors(99.0, 100.5),
        told.errors(100.5, 102.5),
        told.errors(102.5, 104.0),
    ] == [1, 2, 0]


def test_clients_continue_after_their_server_is_killed(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, alone) as cluster:
        node = cluster["n1"]
        node.ask(inserts.TABLE)
        with Inserts({"n1": node.place.url}) as running:
            running.first_acknowledged(running.mark(), ["n1"], WAIT_TIMEOUT_S)
            node.kill()
            until(lambda: running.count(InsertOutcome.REFUSED) > 0)
            mark = running.mark()
            node.start()
            running.first_acknowledged(mark, ["n1"], WAIT_TIMEOUT_S)
        assert running.count(InsertOutcome.UNKNOWN) <= len(running.clients)
        assert running.audit(node.ask(running.written)).wrong == ()
