"""Sessions that wait for a table share the next query, and no session gets the result or error of an earlier one."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.errors import QueryCanceledError
from duckraft.engine.storage.shared_reads import SharedReads, rowid_query
from tests.support.waiting import until


@pytest.mark.parametrize("is_canceled", [False, True])
def test_waiting_sessions_share_the_next_query(is_canceled):
    reads, queries, may_end = SharedReads(), [], threading.Event()

    def fetch(rowids):
        queries.append(rowids)
        may_end.wait()
        if is_canceled and len(queries) == 2:
            raise QueryCanceledError("canceled")
        return rowids

    with ThreadPoolExecutor(4) as pool:
        first = pool.submit(reads.read, "t", "*", [0], fetch)
        until(lambda: queries)
        others = [pool.submit(reads.read, "t", "*", [rowid], fetch) for rowid in (1, 2, 3)]
        until(lambda: ("t", "*") in reads._waiting and len(reads._waiting["t", "*"].rowids) == 3)
        may_end.set()
    assert first.result() == [0]
    assert [one.result() for one in others if not one.exception()] == [[1, 2, 3]] * (3 - is_canceled)
    assert queries[1:] == [[1, 2, 3]] * (1 + is_canceled)


@pytest.mark.parametrize("rowids", [[3], [0, 9], [1, 2, 4, 7, 50]])
def test_a_query_returns_the_rows_that_exist(plain_cursor, rowids):
    plain_cursor.execute("CREATE TEMP TABLE t AS FROM range(10)")
    found = plain_cursor.execute(rowid_query("t", "range", rowids)).fetchall()
    assert sorted(found) == [(rowid,) for rowid in rowids if rowid < 10]
