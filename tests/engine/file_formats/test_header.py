"""The header row of a CSV file is detected."""

from __future__ import annotations

import pytest

from duckraft.engine.file_formats.header import find_header, lines_above_header
from duckraft.engine.file_formats.sample import Sample


def sample(text: str) -> Sample:
    return Sample("rows.csv", len(text), text.encode())


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Order ID;Name \n1;a\n", (0, ["order_id", "name"])),
        ('"Two\nlines",\n,\nname,order_id,,\na,1,,\n', (3, ["name", "order_id"])),
        ("name,5\nb,6\n", None),
        ("a,b\nname,order_id\n", None),
    ],
)
def test_a_header_names_columns_and_has_no_rows_above_it(text: str, expected: object) -> None:
    header = find_header(sample(text), ["order_id", "name"])
    assert (header and (header.skip, header.columns)) == expected


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("Report,,\n,,\nid,name,day\n1,a,b\n", 2),
        ("Report\na,b\nx,y\nz,w\n", 1),
        (",name\nx,y\nz,w\n", 0),
        ("a,,\n1,b,c\n2,d,e\n", 0),
    ],
)
def test_a_title_is_recognized_without_a_table(text: str, lines: int) -> None:
    assert lines_above_header(sample(text)) == lines
