"""UUIDs that are parsed without DuckDB get the values that DuckDB gives them."""

from __future__ import annotations

from uuid import UUID

import pyarrow as pa
import pytest

from duckraft.engine.adapter.arrow_types import parse_uuids


@pytest.mark.parametrize("texts", [["F0" * 16, None, "0a" * 16], ["01234567-89ab-cdef-0123-456789abcdef"]])
def test_uuids_are_parsed(texts):
    assert parse_uuids(pa.array(texts)).to_pylist() == [text and UUID(text) for text in texts]


@pytest.mark.parametrize(
    "text", ["f" * 31, "g" * 32, "f" * 30 + "  ", "f" * 32 + "----", "01234567-89ab-cdef-0123-456789abcd--"]
)
def test_other_texts_are_rejected(text):
    with pytest.raises(ValueError):  # noqa: PT011
        parse_uuids(pa.array([text]))
