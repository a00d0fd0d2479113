"""All 22 TPC-H queries match plain DuckDB for any shard count, with or without replication groups."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.comparisons.analytics.answers import difference, ordering, plain_answer, sharded_answer
from tests.comparisons.analytics.tpch import data
from tests.engine.cluster.distributed.both import opened

SCALE = 0.01

pytestmark = pytest.mark.skipif(
    data.generator() is None, reason="tpchgen-cli, which makes the data, is not installed"
)


@pytest.fixture(scope="session")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return data.generate(SCALE, tmp_path_factory.mktemp("tpch") / "files")


@pytest.fixture(scope="session")
def plain(files: Path) -> Iterator[duckdb.DuckDBPyConnection]:
    connection = duckdb.connect()
    data.workload(files).load_plain(connection.execute)
    yield connection
    connection.close()


@pytest.fixture(scope="session", params=[1, 3, None], ids=["1 shard", "3 shards", "3 groups"])
def session(request: pytest.FixtureRequest, files: Path) -> Iterator[Session]:
    if request.param is None:
        with opened("a", "b", "c") as both:
            data.workload(files).load_sharded(both.session.execute, list(both.groups))
            yield both.session
        return
    with Database.open(shards=request.param) as database:
        session = database.session()
        data.workload(files).load_sharded(session.execute)
        yield session


@pytest.mark.slow
@pytest.mark.parametrize("number", data.QUERY_NUMBERS)
def test_tpch_results_match_plain_duckdb(
    number: int, plain: duckdb.DuckDBPyConnection, session: Session
) -> None:
    query = data.query(number)
    expected = plain_answer(plain, query)
    assert difference(expected, sharded_answer(session, query), ordering(query.sql, expected.names)) is None
