"""A load of partial or versioned records has the effect of its records one by one."""

import json
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from duckraft.proxy.api.messages import CSV
from tests.proxy.api.client import Api

pytestmark = pytest.mark.sql("embedded", "distributed")

_VERSIONED = "tables/t?on_conflict=update&version_column=version"


@pytest.mark.parametrize(("action", "is_versioned"), [("update", True), ("update", False), ("replace", True)])
def test_loads_equal_a_model(api, action, is_versioned):
    api.rows("CREATE TABLE t (id INT PRIMARY KEY, version INT, a INT DEFAULT 7, c0 TEXT) SHARD BY HASH (id)")
    rng, rows, new = random.Random(2), {}, {"id": None, "version": None, "a": 7, "c0": None}
    for _ in range(3):
        lines = []
        for id_ in rng.choices(range(100), k=300):
            optional = [("a", rng.choice([None, rng.getrandbits(9)])), ("c0", str(rng.random()))]
            lines.append(
                line := {
                    "id": id_,
                    "version": rng.randrange(12),
                    **dict(rng.sample(optional, rng.randrange(3))),
                }
            )
            if not is_versioned or line["version"] >= rows.get(id_, line)["version"]:
                rows[id_] = (rows.get(id_, new) if action == "update" else new) | line
        path = f"tables/t?on_conflict={action}" + "&version_column=version" * is_versioned
        assert api.post(path, "\n".join(map(json.dumps, lines))).status == 200
        assert api.rows("FROM t ORDER BY id") == [list(rows[id_].values()) for id_ in sorted(rows)]


def test_an_update_needs_no_required_column_and_draws_no_default(api):
    api.rows(
        "CREATE SEQUENCE ids START 10",
        "CREATE SEQUENCE tickets",
        "CREATE TABLE t (id INT PRIMARY KEY DEFAULT nextval('ids'), name TEXT NOT NULL, n INT,"
        " ticket INT DEFAULT nextval('tickets'), wait INTERVAL) SHARD BY HASH (id)",
        "INSERT INTO t VALUES (1, 'a', 0, 0, NULL)",
    )
    assert api.post("tables/t?on_conflict=update", "id,n,wait\n1,5,1 day", CSV).body == {"count": 1}
    assert api.post("tables/t?on_conflict=update", '{"id": 2, "n": 5}').error[:2] == (400, "23502")
    assert api.post("tables/t?on_conflict=update", '{"name": "b"}\n{"name": "b", "n": 1}').body == {
        "count": 2
    }
    assert api.rows("SELECT name, n, ticket, wait::TEXT FROM t WHERE id = 1") == [["a", 5, 0, "1 day"]]
    assert api.rows("SELECT count(DISTINCT id), count(DISTINCT ticket) FROM t WHERE id >= 10") == [[2, 2]]


def test_the_version_column_must_be_ordered_and_given(api):
    api.rows(
        "CREATE TABLE t (id INT PRIMARY KEY, version INT, v TEXT) SHARD BY HASH (id)",
        "INSERT INTO t VALUES (1, NULL, 'a')",
    )
    errors = {
        "version_column=version": (400, "22023"),
        "on_conflict=update&version_column=other": (400, "42703"),
        "on_conflict=update&version_column=id": (400, "42804"),
        "on_conflict=update&version_column=v": (400, "42804"),
        "on_conflict=update&version_column=version": (400, "23502", 1),
    }
    assert {query: api.post(f"tables/t?{query}", '{"id": 1}').error for query in errors} == errors
    counts = [
        api.post(_VERSIONED, f'{{"id": 1, "version": {version}}}').body["count"] for version in (10, 9, 10)
    ]
    assert (counts, api.rows("FROM t")) == ([1, 0, 1], [[1, 10, "a"]])


@pytest.mark.slow
def test_the_highest_version_of_concurrent_loads_wins(api):
    def send(version):
        with closing(Api(api.host, api.port)) as client:
            body = "\n".join(f'{{"id": {id_}, "version": {version}}}' for id_ in range(200))
            return client.post(_VERSIONED, body).status

    api.rows("CREATE TABLE t (id INT PRIMARY KEY, version INT) SHARD BY HASH (id)")
    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(send, [3, 8, 1, 5, 7, 2, 6, 4])) == {200}
    assert api.rows("SELECT version, count(*) FROM t GROUP BY 1") == [[8, 200]]
