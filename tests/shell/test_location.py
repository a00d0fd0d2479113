"""A database location is parsed from one argument."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.shell.location import parse_location


def test_a_location_is_a_directory_a_server_or_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/nest")
    assert parse_location("~/ducks") == Path("/nest/ducks")
    assert parse_location("duckraft://ada@pond") == "duckraft://ada@pond"
    assert parse_location("postgres://pond/duckraft") == "postgres://pond/duckraft"
    assert parse_location("DuckRaft://pond") == "DuckRaft://pond"
    assert parse_location(":memory:") is None
