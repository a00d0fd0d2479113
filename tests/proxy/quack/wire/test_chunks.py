"""Values of any type round-trip through chunks, and arbitrary bytes give values or a duckraft error."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from duckraft.proxy.quack import wire
from tests.faults.fuzz.quack import check_message, mutated_message
from tests.proxy.quack.wire.round_trip import arrived, expected, query_chunks

SCALARS = {
    "BOOLEAN": ("true", "false"),
    "SMALLINT": ("-32768", "7"),
    "UHUGEINT": ("0", "340282366920938463463374607431768211455"),
    "DECIMAL(4,1)": ("-999.9", "0.1"),
    "DOUBLE": ("nan", "-0.0"),
    "VARCHAR": ("", "more than twelve bytes", "é" * 70),
    "BIT": ("1", "000000001"),
    "BIGNUM": ("0", "-" + "9" * 50),
    "UUID": ("80000000-0000-0000-0000-0000000000ff",),
    "INTERVAL": ("-1 month 3000000 hours",),
    "TIMETZ": ("01:02:03+04:05",),
    "ENUM('b', 'a')": ("a", "b"),
}

Kind = tuple[str, st.SearchStrategy[str]]
"""A type, and its values in SQL."""


def typed(name: str, values: st.SearchStrategy[str]) -> Kind:
    return name, st.one_of(values, st.just("NULL")).map(lambda value: f"CAST({value} AS {name})")


def nested(kinds: st.SearchStrategy[Kind]) -> st.SearchStrategy[Kind]:
    def ways(parts: tuple[Kind, Kind]) -> st.SearchStrategy[Kind]:
        (a, of_a), (b, of_b) = parts
        both = st.tuples(of_a, of_b)
        member = of_a.map("union_value(a := {})".format) | of_b.map("union_value(b := {})".format)
        return st.sampled_from(
            [
                typed(f"{a}[]", st.lists(of_a, max_size=3).map(lambda some: f"[{', '.join(some)}]")),
                typed(f"{a}[2]", st.tuples(of_a, of_a).map(lambda two: "[{}, {}]".format(*two))),
                typed(f"STRUCT(a {a}, b {b})", both.map(lambda two: "{{'a': {}, 'b': {}}}".format(*two))),
                typed(f"TUPLE({a}, {b})", both.map(lambda two: "({}, {})".format(*two))),
                typed(f"MAP(INTEGER, {a})", of_a.map("MAP {{1: {}}}".format)),
                typed(f"UNION(a {a}, b {b})", member),
            ]
        )

    return st.tuples(kinds, kinds).flatmap(ways)


KINDS = st.recursive(
    st.sampled_from(
        [typed(name, st.sampled_from(texts).map("'{}'".format)) for name, texts in SCALARS.items()]
    ),
    nested,
    max_leaves=6,
)


@pytest.mark.slow
@given(
    KINDS.flatmap(lambda kind: st.lists(kind[1], min_size=1, max_size=5)),
    st.sampled_from(wire.VERSIONS),
    st.integers(1, 5),
)
@settings(max_examples=100)
def test_values_of_any_type_round_trip(values: list[str], version: int, batch_rows: int) -> None:
    query = f"SELECT unnest([{', '.join(values)}])"
    assert arrived(query_chunks(query, version, batch_rows)) == expected(query)


@given(st.binary(max_size=100), st.sampled_from(wire.VERSIONS), st.sampled_from(wire.Kind))
def test_any_body_gives_a_message_or_our_error(body: bytes, version: int, kind: wire.Kind) -> None:
    check_message(body, version)
    check_message(bytes([1, 0, kind, 3, 0, 0, 255, 255]) + body, version)


@pytest.mark.slow
def test_corrupt_messages_give_valid_arrow_or_a_duckraft_error() -> None:
    outcomes = [check_message(*mutated_message(Random(number))) for number in range(5000)]
    assert 200 < sum(outcome is not None for outcome in outcomes) < 4500
