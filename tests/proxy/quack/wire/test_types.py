"""Types are converted to and from their names, and downgraded for DuckDB 1.5 clients."""

from __future__ import annotations

import duckdb
import pytest

from duckraft.engine.errors import NotSupportedError, ProgrammingError
from duckraft.proxy.quack.wire import logical_type, type_for_version
from tests.proxy.quack.wire.round_trip import ODD_VALUES


def test_every_type_round_trips_through_sql() -> None:
    with duckdb.connect() as connection:
        query = f"SELECT *, {', '.join(ODD_VALUES)}, NULL, [], row() FROM test_all_types()"
        names = [str(kind) for kind in connection.sql(query).types]
        nulls = ", ".join(f"NULL::{logical_type(name).sql}" for name in names)
        assert [str(kind) for kind in connection.sql(f"SELECT {nulls}").types] == names


def test_a_collation_does_not_change_the_type() -> None:
    kind = logical_type("VARCHAR COLLATE NOCASE")
    assert (kind, kind.collation) == (logical_type("VARCHAR"), "nocase")
    assert kind != logical_type("JSON")


@pytest.mark.parametrize("name", ["AGGREGATE_STATE", "TYPE", "STRUCT(a INET)[]"])
def test_a_type_that_is_not_known_is_refused(name: str) -> None:
    with pytest.raises(NotSupportedError, match=r"cannot send values of type .* over Quack"):
        logical_type(name)


@pytest.mark.parametrize(
    "name", ["MAP", "MAP(INT)", "STRUCT(a LIST)", "ARRAY", "INT[0]", "DECIMAL(99)", "UNION"]
)
def test_a_name_that_a_client_has_made_up_is_refused(name: str) -> None:
    with pytest.raises(ProgrammingError, match=r"invalid \w+ type"):
        logical_type(name)


def test_version_1_has_no_tuples_and_no_nanoseconds_with_a_zone() -> None:
    kind = logical_type("TUPLE(TIMESTAMPTZ_NS, INTEGER)[]")
    assert type_for_version(kind, 3) == type_for_version(kind, 3, is_stored=True) == kind
    stored = logical_type("STRUCT(element1 TIMESTAMPTZ, element2 INTEGER)[]")
    assert type_for_version(kind, 1, is_stored=True) == stored
    told = type_for_version(kind, 1).child
    assert (told.id, told.children, told.names) == (stored.child.id, stored.child.children, ("", ""))


def test_version_1_has_no_struct_without_members() -> None:
    with pytest.raises(NotSupportedError, match="does not support an empty STRUCT"):
        type_for_version(logical_type("STRUCT[]"), 1)
