"""Lists of rows that the logs commit are as if DuckDB had inserted them."""

from __future__ import annotations

from decimal import Decimal

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session

pytestmark = pytest.mark.slow


def test_negative_decimals_keep_all_their_digits(session: Session) -> None:
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v DECIMAL(38, 5)) SHARD BY HASH (id) SHARDS 2")
    session.execute("INSERT INTO t SELECT i, 0 FROM range(9) r(i)")  # Now the shards know a highest key.
    value = "-123456789012345678901234567890123.12345"
    session.execute(f"INSERT INTO t VALUES {', '.join(f'({number}, {value})' for number in range(10, 20))}")
    found = session.execute("SELECT DISTINCT v FROM t WHERE id >= 10").fetchall()
    assert found == [(Decimal(value),)]


def test_a_list_counts_as_one_transaction_on_whichever_path(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE t (k INTEGER, v VARCHAR) SHARD BY HASH (k) SHARDS 2")
    outcomes = database.gateway.transactions.outcomes
    for values in ("'a'", "upper('a')", "7"):
        before = outcomes["committed"]
        session.execute(f"INSERT INTO t VALUES {', '.join(f'({number}, {values})' for number in range(10))}")
        assert outcomes["committed"] == before + 1, values
