"""Lookups of several clients, run together."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from uuid import UUID

import pytest

from duckraft.engine.database import Database
from duckraft.engine.planner.lookup import Lookup, find_lookup
from duckraft.engine.running.reading.lookups import MOST, RUNNERS, Answered, Asked, Lookups, Row

pytestmark = pytest.mark.slow

QUERY = "SELECT balance, name FROM account WHERE id = $1"


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=4) as database:
        session = database.session()
        session.execute("CREATE TABLE account (id BIGINT PRIMARY KEY, balance INTEGER, name VARCHAR)")
        session.execute("INSERT INTO account SELECT i, i * 2, 'n' || i FROM range(1000) AS r (i)")
        yield database


class Waiting:
    """Runs what it is given when told to, here and now; keeps what was answered."""

    def __init__(self, database: Database) -> None:
        self.work: list[Callable[[], None]] = []
        self.queries: list[list[Answered[int]]] = []
        self.lookups: Lookups[int] = Lookups(database.gateway, self.work.append, self.queries.append)

    def ask(self, lookup: Lookup, *keys: int) -> None:
        for key in keys:
            number = lookup.shard(key)
            assert number is not None
            self.lookups.ask(Asked(key, lookup, number, key))

    def run(self) -> None:
        while self.work:
            self.work.pop()()

    def answers(self) -> dict[int, list[Row] | None]:
        return {one.client: one.rows for answered in self.queries for one in answered}


@pytest.fixture
def waiting(database: Database) -> Iterator[Waiting]:
    found = Waiting(database)
    yield found
    found.lookups.close()


def lookup_of(database: Database, sql: str = QUERY) -> Lookup:
    found = find_lookup(sql, database.catalog)
    assert found is not None
    return found


def test_what_waits_at_the_same_time_is_one_query(database: Database, waiting: Waiting) -> None:
    waiting.ask(lookup_of(database), 1, 2, 3, 2, 999, 5000)
    waiting.run()
    assert len(waiting.queries) == 1
    assert waiting.answers() == {
        1: [(2, "n1")],
        2: [(4, "n2")],
        3: [(6, "n3")],
        999: [(1998, "n999")],
        5000: [],
    }


def test_a_query_has_no_more_lookups_than_are_good_for_it(database: Database, waiting: Waiting) -> None:
    waiting.ask(lookup_of(database), *range(2 * MOST + 1))
    waiting.run()
    assert [len(answered) for answered in waiting.queries] == [MOST, MOST, 1]
    assert waiting.answers() == {key: [(key * 2, f"n{key}")] for key in range(2 * MOST + 1)}


def test_lookups_of_different_texts_do_not_mix(database: Database, waiting: Waiting) -> None:
    waiting.ask(lookup_of(database), 1)
    waiting.ask(lookup_of(database, "SELECT id FROM account WHERE id = $1"), 2)
    waiting.run()
    assert waiting.answers() == {1: [(2, "n1")], 2: [(2,)]}


def test_no_more_threads_are_asked_for_than_run_queries(database: Database, waiting: Waiting) -> None:
    waiting.ask(lookup_of(database), *range(10))
    assert len(waiting.work) == RUNNERS
    waiting.run()
    waiting.ask(lookup_of(database), 1)
    assert len(waiting.work) == 1


@pytest.mark.quick
def test_a_table_that_is_gone_is_told_as_unknown(database: Database, waiting: Waiting) -> None:
    lookup = lookup_of(database)
    waiting.ask(lookup, 1, 2)
    database.session().execute("DROP TABLE account")
    waiting.run()
    assert waiting.answers() == {1: None, 2: None}


@pytest.mark.quick
def test_a_column_that_has_another_type_meanwhile_is_told_as_unknown(
    database: Database, waiting: Waiting
) -> None:
    waiting.ask(lookup_of(database), 1)
    database.session().execute("ALTER TABLE account ALTER balance TYPE VARCHAR")
    waiting.run()
    assert waiting.answers() == {1: None}


def test_rows_are_those_of_the_moment(database: Database, waiting: Waiting) -> None:
    waiting.ask(lookup_of(database), 1)
    waiting.run()
    database.session().execute("UPDATE account SET balance = -1 WHERE id = 1")
    waiting.ask(lookup_of(database), 1)
    waiting.run()
    assert waiting.answers() == {1: [(-1, "n1")]}


def test_threads_that_ask_at_the_same_time_get_their_own_rows(database: Database) -> None:
    lookup = lookup_of(database)
    arrived = [threading.Event() for _ in range(400)]
    got: dict[int, list[Row] | None] = {}

    def answer(answered: list[Answered[int]]) -> None:
        for one in answered:
            got[one.client] = one.rows
            arrived[one.client].set()

    threads: list[threading.Thread] = []

    def start(work: Callable[[], None]) -> None:
        threads.append(threading.Thread(target=work))
        threads[-1].start()

    lookups: Lookups[int] = Lookups(database.gateway, start, answer)

    def ask(first: int) -> None:
        for key in range(first, 400, 4):
            number = lookup.shard(key)
            assert number is not None
            lookups.ask(Asked(key, lookup, number, key))
            assert arrived[key].wait(60)

    askers = [threading.Thread(target=ask, args=(first,)) for first in range(4)]
    for thread in askers:
        thread.start()
    for thread in askers:
        thread.join()
    for thread in threads:
        thread.join()
    lookups.close()
    assert got == {key: [(key * 2, f"n{key}")] for key in range(400)}


def test_rows_are_found_by_uuids(database: Database, waiting: Waiting) -> None:
    session = database.session()
    session.execute("CREATE TABLE parcel (id UUID PRIMARY KEY, n INTEGER)")
    keys = [UUID(int=n << 100 | n) for n in range(3)]
    session.execute("INSERT INTO parcel SELECT unnest($1), unnest(range(3))", [keys])
    lookup = lookup_of(database, "SELECT n FROM parcel WHERE id = $1")
    for n, key in enumerate(keys):
        number = lookup.shard(key)
        assert number is not None
        waiting.lookups.ask(Asked(n, lookup, number, key))
    waiting.run()
    assert waiting.answers() == {0: [(0,)], 1: [(1,)], 2: [(2,)]}


@pytest.mark.quick
def test_a_fault_is_told_as_unknown_and_the_next_lookups_run(
    database: Database, waiting: Waiting, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def fail(*_: object) -> None:
        raise RuntimeError("a bug")

    with monkeypatch.context() as context:
        context.setattr("duckraft.engine.running.reading.lookups.columns_of", fail)
        waiting.ask(lookup_of(database), 1)
        waiting.run()
    assert "while looking up rows" in caplog.text
    waiting.ask(lookup_of(database), 2)
    waiting.run()
    assert waiting.answers() == {1: None, 2: [(4, "n2")]}
