"""The tour's producer streams upserts, and totals exactly those that were acknowledged."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.errors import Error, OperationalError
from duckraft.shell.tour.producer import BATCH_FLIGHTS, Flight, Producer, replay

from .stages import TABLE, TOTALS, FakeStage, write_flights


class FailingOnce:
    """This session fails its second statement with an SQLSTATE, either before or after committing it."""

    def __init__(self, session: Any, sqlstate: str, *, commits: bool) -> None:
        self._session, self._sqlstate, self._commits = session, sqlstate, commits
        self._calls = itertools.count(1)

    def execute(self, *arguments: Any) -> Any:
        if next(self._calls) != 2:
            return self._session.execute(*arguments)
        if self._commits:
            self._session.execute(*arguments)
        raise OperationalError("injected failure", sqlstate=self._sqlstate)


@pytest.fixture
def stage() -> Iterator[Any]:
    with FakeStage() as stage:
        stage.session().execute(TABLE)
        yield stage


def test_january_is_replayed_with_dates_that_never_repeat(tmp_path: Path) -> None:
    assert list(itertools.islice(replay(write_flights(tmp_path)), 3)) == [
        Flight("UA", 1, datetime(2014, 1, 1, 5, 15), "EWR", 11),
        Flight("AA", 2, datetime(2014, 1, 31, 23, 59), "JFK", None),
        Flight("UA", 1, datetime(2014, 2, 1, 5, 15), "EWR", 11),
    ]


@pytest.mark.parametrize(("sqlstate", "commits"), [("57P03", False), ("40003", False), ("40003", True)])
def test_a_batch_that_a_failover_interrupts_counts_once(
    stage: Any, tmp_path: Path, sqlstate: str, commits: bool
) -> None:
    session: Any = FailingOnce(stage.session("producer"), sqlstate, commits=commits)
    with closing(Producer(session, write_flights(tmp_path))) as producer:
        while producer.wait_for_batch().flights < 2 * BATCH_FLIGHTS:
            pass
        totals = producer.finish()
    assert totals.landed > 0
    assert stage.session().execute(TOTALS).fetchall() == [("table", *totals)]


def test_another_error_is_raised_in_the_waiting_thread(stage: Any, tmp_path: Path) -> None:
    stage.session().execute("DROP TABLE flights")
    with closing(Producer(stage.session("producer"), write_flights(tmp_path))) as producer:
        with pytest.raises(Error, match="flights"):
            producer.wait_for_batch()
        with pytest.raises(Error, match="flights"):
            producer.finish()
