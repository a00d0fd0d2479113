"""An array that is converted at once has the values, or the error, that its elements have one by one."""

from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as some

from duckraft.engine.errors import Error
from duckraft.engine.postgres.api import DEFAULT_OPTIONS, types
from duckraft.engine.postgres.values.arrays import array_literal
from duckraft.proxy.postgres.values import decode, decoding

_STRICT = DEFAULT_OPTIONS._replace(is_strict=lambda: True)
_MOMENTS = ["2026-04-01 10:00:00", "2026-04-01T23:59:59.999999", "1000-01-01 00:00"]
_ODD_MOMENTS = ["2026-02-30 10:00", "2026-02-30 24:00", "2026-04-01 24:00:00", "2026-04-01", "infinity"]
_ZONED = ["2026-04-01 10:00:00+02", "2026-04-01 10:00:00.5-03:30", "2026-04-01T10:00Z"]
# Each type of array has plain elements, and others that are near them.
_ELEMENTS = {
    "SMALLINT[]": (
        ["0", "-32768", "32767", "007"],
        ["32768", "+1", " 1", "1_0", "1,2", "\N{ARABIC-INDIC DIGIT ONE}"],
    ),
    "BIGINT[]": (["-9223372036854775808", "9223372036854775807"], ["9223372036854775808", "1e3"]),
    "DECIMAL(9,2)[]": (["1", "-0.50", f"{'9' * 19}.{'9' * 19}"], ["9" * 39, "NaN", "1e2", ".5", "1_0"]),
    "DOUBLE[]": (["1", "-0.0", "1.5e-99", "2e+99"], ["1e400", "1e-400", "Infinity", "1_0"]),
    "BOOLEAN[]": (["t", "f"], ["true", "T", "t,f", ""]),
    "UUID[]": (["12345678-9abc-DEF0-1234-56789abcdef0"], ["123456789abcdef0123456789abcdef0", "urn:1"]),
    "DATE[]": (["2026-04-01", "9999-12-31"], ["2026-02-30", "0001-01-01 BC", "20260401", "2026-W01-1"]),
    "TIMESTAMP[]": (_MOMENTS, _ODD_MOMENTS + _ZONED),
    "TIMESTAMP WITH TIME ZONE[]": (_ZONED, _MOMENTS + _ODD_MOMENTS + ["9999-12-31 23:00-05"]),
    "JSON[]": (
        ['{"a": "\\" nan,]"}', "[]", "[1, {}]"],
        ["1", '"a"', "[1,]", "[NaN]", "{'a': 1}", "{", " []"],
    ),
}


def outcome(kind, items):
    try:
        value = decode(array_literal(items).encode(), types.pg_type(kind).oid, 0, _STRICT)
    except Error as error:
        return error.sqlstate, error.message
    return repr(value if isinstance(value, list) else (value.object, value.type))


def one_by_one(kind, items):
    with patch.multiple(decoding, converted=lambda *_: None, are_json_containers=lambda _: False):
        return outcome(kind, items)


@pytest.mark.parametrize("kind", _ELEMENTS)
def test_plain_elements_need_no_parser_of_single_values(kind):
    items = [None, *_ELEMENTS[kind][0], None]
    expected = one_by_one(kind, items)
    with patch.object(decoding, "_parsed", side_effect=AssertionError):
        assert outcome(kind, items) == expected


@pytest.mark.parametrize("kind", _ELEMENTS)
def test_one_other_element_changes_nothing(kind):
    plain, others = _ELEMENTS[kind]
    for other in others:
        for items in ([other], [*plain, other]):
            assert outcome(kind, items) == one_by_one(kind, items)


@given(
    some.sampled_from(list(_ELEMENTS)),
    some.lists(some.none() | some.text("019-+.:eTZ tf[]{},", max_size=4), max_size=3),
)
def test_arbitrary_elements_change_nothing(kind, items):
    assert outcome(kind, items) == one_by_one(kind, items)
