"""COPY lines are parsed to the same values regardless of chunk boundaries."""

from __future__ import annotations

import pytest

from duckraft.engine.cdc.mirror.copy_text import chunks, columns

LINES = {
    "\ufeffa": "\ufeffa",
    "": "",
    "\\N": None,
    "\\\\N": "\\N",
    '"\\\\n\\n\\t\\r': '"\\n\n\t\r',
    "NULL": "NULL",
}


@pytest.mark.parametrize("chunk_bytes", [2, 12, 1000])
@pytest.mark.parametrize("count", [1, 2])
def test_values(chunk_bytes, count):
    lines = [[("\t".join([line] * count) + "\n").encode()] for line in LINES]
    parsed = [columns(chunk, count) for chunk in chunks(lines, chunk_bytes)]
    for at in range(count):
        assert [value for one in parsed for value in one[at].to_pylist()] == list(LINES.values())
