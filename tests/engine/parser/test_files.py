"""The files that a statement reads are found wherever a source can stand, and nowhere else."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.files import file_sources


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("FROM 'a.csv'", ["a"]),
        ("SELECT * FROM 'a.csv' AS a, 'b.json' JOIN 'c.tsv' USING (id), \"d.csv\"", ["a", "b", "c", "d"]),
        ("WITH x AS (FROM 'a.csv') SELECT (SELECT 1 FROM 'b.csv') FROM x", ["a", "b"]),
        ("MERGE INTO t USING 'a.csv' AS s ON t.id = s.id WHEN MATCHED THEN DELETE", ["a"]),
        ("SUMMARIZE 'a.csv'", ["a"]),
        ("FROM read_csv(['a.csv', 'b.csv'], skip = 1), read_json($1::VARCHAR)", ["a", "b", "$1"]),
        ("FROM read_csv('a' || '.csv')", []),
        ("SELECT 'a.csv', trim('x' FROM 'b.csv'), 'c.csv' FROM t WHERE f IN ('d.csv', 'e.csv')", []),
        ("SELECT * FROM t ORDER BY x, 'a.csv'", []),
        ("INSERT INTO t SELECT 1, 'a.csv'", []),
    ],
)
def test_file_sources(text: str, found: list[str]) -> None:
    names = [
        file.text.strip("'\"").partition(".")[0] for source in file_sources(text) for file in source.files
    ]
    assert names == found
