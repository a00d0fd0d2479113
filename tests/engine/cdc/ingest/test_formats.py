"""A record is decoded alike, whichever others share its slice."""

import pytest

from duckraft.engine.cdc.ingest import formats


@pytest.mark.parametrize("size", [1, 2, 3, 100])
def test_fields_and_faults_do_not_depend_on_the_slices(monkeypatch, size):
    monkeypatch.setattr(formats, "SLICE_RECORDS", size)
    texts = [
        b'{"a":1}',
        b'{"a":"\xff"}',
        b"{",
        b"[]",
        '{"B":"é"}'.encode(),
        b'{"c":1}',
        b'\xef\xbb\xbf{"a":2}',
    ]
    faults = {}
    slices = (formats.json_records(some, faults) for some in formats.in_slices(enumerate(texts)))
    fields = formats.json_fields(slices, {"a", "b"}, faults, is_strict=True)
    assert fields.numbers == [0, 4, 5, 6]
    assert fields.columns["a"].to_pylist() == ["1", "", "", "2"]
    assert fields.columns["b"].to_pylist() == ["", '"é"', "", ""]
    assert {at: error.sqlstate for at, error in faults.items()} == {
        1: "22P02",
        2: "22P02",
        3: "22P02",
        5: "42703",
    }
