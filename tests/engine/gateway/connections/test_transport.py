"""Every DuckDB type passes through a stream unchanged."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.gateway.connections.transport import decoding_list, encoding_list, is_transferable
from duckraft.engine.session import Session
from duckraft.engine.types import Column
from tests.engine.gateway.support import rows

VALUES = {
    "an enum": "'b'::ENUM('a', 'b')",
    "a list of enums": "['b', NULL]::ENUM('a', 'b')[]",
    "an empty list of enums": "[]::ENUM('a', 'b')[]",
    "a map from enums": "MAP {'a'::ENUM('a', 'b'): 1}",
    "an enum whose values look like types": "'ENUM(''x'')'::ENUM('ENUM(''x'')', 'it''s')",
    "a struct whose field looks like a type": "{'ENUM(a)': 'b'::ENUM('a', 'b')}",
    "a tuple": "row(1, 'x')",
    "a union with a NULL member": "union_value(a := NULL::INTEGER)::UNION(a INTEGER, b VARCHAR)",
    "a union in a list": "[union_value(a := NULL::INTEGER)::UNION(a INTEGER, b VARCHAR)]",
    "a union that is NULL": "NULL::UNION(a INTEGER, b VARCHAR)",
    "a union in an array": "[union_value(a := NULL::INTEGER), NULL]::UNION(a INTEGER, b VARCHAR)[2]",
    "a union in a map": "MAP {'k': union_value(a := NULL::INTEGER)::UNION(a INTEGER, b VARCHAR)}",
    "an empty map to unions": "MAP {}::MAP(VARCHAR, UNION(a INTEGER))",
    "a union in a struct": "{'a b': NULL::UNION(a INTEGER), 'c': union_value(a := NULL::INTEGER)}",
    "no struct around a union": "NULL::STRUCT(a UNION(b INTEGER))",
    "a union of all kinds": (
        "union_value(l := [union_value(e := 'b')])"
        """::UNION("x y" STRUCT("UNION(" ENUM('a,)', 'it,s')), l UNION(e VARCHAR, n INTEGER[])[])"""
    ),
    "an enum in a union": "union_value(e := 'b'::ENUM('a', 'b'))::UNION(n INTEGER, e ENUM('a', 'b'))",
    "a union in a tuple": "row(1, union_value(a := NULL::INTEGER))",
    "a tuple in a union": "union_value(t := row(1, 'b'::ENUM('a', 'b')))",
    "a tuple beside a union": "{'t': row(1, 'x'), 'u': union_value(a := NULL::INTEGER)}",
    "tuples of unions in a list": "[row(union_value(a := 1), row(2)), NULL]",
    "no value": "NULL",
    "NaN": "'nan'::DOUBLE",
    "a text with a zero byte": "'a' || chr(0)",
}


@pytest.fixture
def streamed(session: Session) -> Session:
    """Provide a session whose fragments are streamed."""
    session.execute("SET duckraft_binding = streamed")
    return session


def all_types(database: Database) -> list[str]:
    """Return the column names of DuckDB's table of all types."""
    with database.gateway.flushed_connection() as connection:
        return [name for name, *_ in duck.rows(connection, "DESCRIBE FROM test_all_types()")]


@pytest.mark.slow
def test_every_type_round_trips(database: Database, streamed: Session) -> None:
    names = all_types(database)
    assert len(names) > 40
    streamed.execute("CREATE TABLE every SHARD BY EVENLY SHARDS 2 AS FROM test_all_types()")
    for name in names:
        query = f'SELECT typeof("{name}"), "{name}"::VARCHAR FROM every ORDER BY ALL'
        streamed.execute("SET duckraft_binding = attached")
        expected = rows(streamed, query)
        streamed.execute("SET duckraft_binding = streamed")
        assert rows(streamed, query) == expected, name


@pytest.mark.slow_except(7)
@pytest.mark.parametrize("value", VALUES.values(), ids=VALUES.keys())
def test_values_that_arrow_would_alter_round_trip(value: str, streamed: Session) -> None:
    streamed.execute(
        f"CREATE TABLE t SHARD BY HASH (k) SHARDS 2 AS SELECT range AS k, {value} AS v FROM range(4)"
    )
    expected = rows(streamed, f"SELECT typeof({value}), ({value})::VARCHAR")
    assert rows(streamed, "SELECT typeof(v), v::VARCHAR FROM t") == expected * 4
    assert rows(streamed, "SELECT DISTINCT typeof(v), v::VARCHAR FROM t") == expected


def test_an_aggregate_state_without_a_decoder_is_not_transferable() -> None:
    state = [Column("s", "AGGREGATE_STATE")]
    assert not is_transferable(state, {})
    assert is_transferable(state, {"s": "again({0})"})
    assert decoding_list(state, {"s": "again({0})"}) == 'again("s") AS "s"'


def test_quoted_words_are_not_types() -> None:
    columns = [Column("v", 'STRUCT("UNION(x)" INTEGER)')]
    assert is_transferable(columns, {})
    assert encoding_list(columns) == decoding_list(columns, {}) == '"v"'
