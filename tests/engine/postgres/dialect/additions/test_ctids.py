"""Rows are found again by the ctid that was read with them."""

from __future__ import annotations

from itertools import pairwise

import pytest

from duckraft.engine.errors import Error, NotSupportedError
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")

_KEYS = ["id INTEGER PRIMARY KEY", "id BIGINT PRIMARY KEY", "id VARCHAR PRIMARY KEY", "id INTEGER"]


def _shown(ctid: dict[str, int]) -> str:
    return f"({ctid['ctid_block']},{ctid['ctid_offset']})"


@pytest.mark.parametrize("key", _KEYS)
def test_a_row_is_changed_by_its_ctid(empty: Asking, key: str) -> None:
    empty(f"CREATE TABLE t ({key}, v VARCHAR)")
    empty("INSERT INTO t SELECT i, 'v' || i FROM range(-50, 50) AS r(i)")
    found = {str(number): _shown(ctid) for number, ctid in empty('SELECT id, ctid FROM "public"."t"')}
    assert len(set(found.values())) == 100
    assert empty(f"SELECT v FROM t WHERE ctid = '{found['7']}'") == [("v7",)]
    empty(f"DELETE FROM public.t WHERE ctid IN ('{found['-3']}','{found['8']}')")
    empty("CREATE TEMP TABLE given (n VARCHAR, place VARCHAR)")
    empty(f"INSERT INTO given VALUES ('new', '''{found['9']}''')")
    empty('UPDATE "public"."t" SET v = given.n FROM given WHERE "t".ctid=place::TID')
    assert empty("SELECT count(*), min(v), min(id) FILTER (v = 'new') = '9' FROM t") == [(98, "new", True)]


@pytest.mark.parametrize("key", _KEYS)
def test_ranges_of_pages_have_each_row_once(empty: Asking, key: str) -> None:
    empty(f"CREATE TABLE t ({key})")
    empty("INSERT INTO t SELECT i * 32767 FROM range(500) AS r(i)")
    pages = sorted(ctid["ctid_block"] for (ctid,) in empty("SELECT ctid FROM t"))
    bounds = [0, pages[100], pages[300], 4_294_967_295]
    counts = [
        empty(f"SELECT count(*) FROM t WHERE ctid BETWEEN '({low},0)'::tid AND '({high},0)'::tid")[0][0]
        for low, high in pairwise(bounds)
    ]
    assert counts == [100, 200, 200]


def test_ctid_is_rejected_where_it_cannot_identify_a_row(empty: Asking) -> None:
    empty("CREATE TABLE t (a INTEGER)")
    with pytest.raises(NotSupportedError):
        empty("DELETE FROM t WHERE ctid NOT IN (SELECT min(ctid) FROM t GROUP BY a)")
    with pytest.raises(Error):
        empty("SELECT u.ctid FROM t, u")


def test_a_user_column_named_ctid_takes_precedence(empty: Asking) -> None:
    empty("CREATE TABLE t (ctid VARCHAR)")
    empty("INSERT INTO t VALUES ('(0,1)')")
    assert empty("SELECT ctid FROM t WHERE ctid = '(0,1)'") == [("(0,1)",)]
