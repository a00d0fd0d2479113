"""The hash that is computed without a query is DuckDB's, or is not used."""

from __future__ import annotations

from contextlib import closing
from datetime import UTC, date, datetime
from uuid import UUID

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.sharding.arrow_keys import TYPES
from duckraft.engine.storage import duckdb_hash
from duckraft.engine.storage.mapped_keys import MappedKey


def key_of(*types):
    names = tuple(f"c{at}" for at in range(len(types)))
    return MappedKey(names, types, names)


def connect():
    return closing(duck.open_instance(threads=1))


def test_the_hash_matches_the_installed_duckdb():
    assert duckdb_hash.is_computable(key_of(*sorted(TYPES)), connect)
    key, value = key_of("SMALLINT", "UUID", "BIGINT"), [-5, UUID("f1" * 16), -(2**63)]
    with connect() as connection:
        assert duck.rows(connection, f"SELECT {key.hash_of('???')}", value) == [
            (duckdb_hash.hash_value(key, value),)
        ]


@pytest.mark.parametrize("text", [[], ["VARCHAR"]])
def test_dates_and_timestamps_are_hashed(text):
    key = key_of("DATE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE", *text)
    value = [date(1969, 1, 2), datetime(1960, 1, 1, 1), datetime(2026, 1, 1, tzinfo=UTC), *text]
    assert duckdb_hash.is_computable(key, connect)
    with connect() as connection:
        ((expected,),) = duck.rows(connection, f"SELECT {key.hash_of('?' * len(value))}", value)
    assert duckdb_hash.hash_value(key, value) == expected


@pytest.mark.parametrize("text", ["", "\0", "12345678", "twelve bytes", "a\0🦆" * 300])
def test_a_value_may_be_given_as_texts(text):
    key, value = key_of("INTEGER", "VARCHAR", "UUID"), ["-5", text, str(UUID("f1" * 16))]
    assert duckdb_hash.is_computable(key, connect)
    with connect() as connection:
        ((expected,),) = duck.rows(connection, f"SELECT {key.hash_of('???')}", value)
    assert duckdb_hash.hash_value(key, value) == expected


def test_a_hash_mismatch_is_detected(monkeypatch):
    monkeypatch.setattr(duckdb_hash, "_matches_duckdb", {})
    monkeypatch.setattr(duckdb_hash, "_MULTIPLIER", 3)
    assert not duckdb_hash.is_computable(key_of("UUID"), connect)
