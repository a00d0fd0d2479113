"""These tests cover the parsing of type names."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.parser.type_names import Type, parse_type

INTEGER, VARCHAR = Type("INTEGER"), Type("VARCHAR")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("INTEGER", INTEGER),
        (" int ", INTEGER),
        ("DECIMAL(10,2)", Type("DECIMAL", numbers=(10, 2))),
        ("numeric", Type("DECIMAL")),
        ("TIMESTAMP WITH TIME ZONE", Type("TIMESTAMP WITH TIME ZONE")),
        ("timestamptz", Type("TIMESTAMP WITH TIME ZONE")),
        ('"NULL"', Type("NULL")),
        ('"NULL"[]', Type("LIST", (Type("NULL"),))),
        ("ENUM('sad', 'it''s, (ok]')", Type("ENUM", texts=("sad", "it's, (ok]"))),
        ("INTEGER[]", Type("LIST", (INTEGER,))),
        ("INTEGER[3][]", Type("LIST", (Type("ARRAY", (INTEGER,), numbers=(3,)),))),
        ("MAP(VARCHAR, INTEGER[])", Type("MAP", (VARCHAR, Type("LIST", (INTEGER,))))),
        ("TUPLE(INTEGER, VARCHAR)", Type("TUPLE", (INTEGER, VARCHAR))),
        ("UNION(num INTEGER, s VARCHAR)", Type("UNION", (INTEGER, VARCHAR), ("num", "s"))),
        (
            'STRUCT(a INTEGER, "b ""c, (" VARCHAR[])',
            Type("STRUCT", (INTEGER, Type("LIST", (VARCHAR,))), ("a", 'b "c, (')),
        ),
        ("STRUCT", Type("STRUCT")),
        ("GEOMETRY('OGC:CRS84')", Type("GEOMETRY", texts=("OGC:CRS84",))),
        ("SOMETHING NEW", Type("SOMETHING NEW")),
    ],
)
def test_a_type_name_is_parsed(text: str, expected: Type) -> None:
    assert parse_type(text) == expected


@pytest.mark.parametrize(
    "text",
    ["", "(", "INTEGER[", "INTEGER[x]", "DECIMAL(", "DECIMAL(a)", "MAP(", "STRUCT(a)", "INTEGER)", "'x'", "[" * 5000,
     "INTEGER" + "[]" * 3 + ")", "MAP(" * 5000],
)  # fmt: skip
def test_an_invalid_type_name_is_rejected(text: str) -> None:
    with pytest.raises(ProgrammingError) as caught:
        parse_type(text)
    assert caught.value.sqlstate == "42601"
