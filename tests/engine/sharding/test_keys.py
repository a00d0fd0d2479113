"""Invalid shard key columns are rejected with a helpful error."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import NotSupportedError, ProgrammingError
from duckraft.engine.sharding import HashStrategy, KeyColumn


@pytest.mark.parametrize(
    "type_name",
    [
        "INTEGER[]",
        "INTEGER[3]",
        "STRUCT(a INTEGER)",
        "MAP(INTEGER, INTEGER)",
        "UNION(a INTEGER)",
        "JSON",
        "VARIANT",
        "BIGNUM",
        "GEOMETRY",
    ],
)
def test_an_unsupported_key_type_is_rejected_with_its_column_and_a_hint(type_name: str) -> None:
    with pytest.raises(NotSupportedError) as caught:
        HashStrategy((KeyColumn("id", "BIGINT"), KeyColumn("tags", type_name)), 4)
    assert caught.value.sqlstate == "0A000"
    assert 'column "tags"' in caught.value.message
    assert type_name in caught.value.message
    assert caught.value.hint is not None


def test_a_key_without_columns_is_refused() -> None:
    with pytest.raises(ProgrammingError, match="requires at least one column"):
        HashStrategy((), 4)


def test_a_column_cannot_be_in_the_key_twice() -> None:
    with pytest.raises(ProgrammingError) as caught:
        HashStrategy((KeyColumn("k", "BIGINT"), KeyColumn("K", "BIGINT")), 4)
    assert caught.value.sqlstate == "42701"
