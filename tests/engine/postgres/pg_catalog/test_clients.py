"""Catalog queries recorded from real clients succeed."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.engine.postgres.pg_catalog.support import Asking

_RECORDED = Path(__file__).parent / "queries"
_QUERIES = [
    pytest.param(json.loads(line), id=f"{path.stem}-{number}")
    for path in sorted(_RECORDED.glob("*.jsonl"))
    for number, line in enumerate(path.read_text().splitlines(), start=1)
]


@pytest.mark.slow_except(22)
@pytest.mark.parametrize("query", _QUERIES)
def test_recorded_client_queries_succeed(ask: Asking, query: dict[str, Any]) -> None:
    oid = str(ask("SELECT 'orders'::regclass::oid")[0][0])
    parameters = [_value(text, oid) for text in query["parameters"]]
    ask(query["sql"].replace("{oid}", oid), *parameters)


def _value(text: str | None, oid: str) -> Any:
    """Return a parameter as the protocol would decode it: a number, a list or a string."""
    if text is None:
        return None
    text = text.replace("{oid}", oid)
    if text.startswith("{") and text.endswith("}"):
        return [_value(part, oid) for part in text[1:-1].split(",") if part]
    return int(text) if text.lstrip("-").isdigit() else text
