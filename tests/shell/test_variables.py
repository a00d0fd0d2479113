"""Variables are substituted into statements."""

from __future__ import annotations

import pytest

from duckraft.shell.settings import Settings
from duckraft.shell.variables import expand, set_variable

VARIABLES = {"x": "42", "name": "it's", "t": "my table"}


@pytest.mark.parametrize(
    ("text", "expanded"),
    [
        ("select :x, :x::int, a=:x, (:x)", "select 42, 42::int, a=42, (42)"),
        ("select :'name', :\"t\"", "select 'it''s', \"my table\""),
        ("select :{?x}, :{?y}", "select TRUE, FALSE"),
        ("select [:x, 1 + :x], f(a => :x), {'a': :x}", "select [42, 1 + 42], f(a => 42), {'a': 42}"),
        ("select a[(:x)], s.:x", "select a[(42)], s.42"),
    ],
)
def test_a_variable_stands_for_its_value(text: str, expanded: str) -> None:
    assert expand(text, VARIABLES).text == expanded


@pytest.mark.parametrize(
    "text",
    [
        "select ':x', \":x\", $$:x$$, E'\\\\:x' -- :x",
        "select a::x, a ::x, cast(1 as x)",
        "select a[1:x], a[:x], a[b + 1 :x], f(a)[:x], 'abc'[2:x]",
        "select {a:x, 'b':x}, sum:x from t",
        "select : x, :unknown, :'unknown'",
        "/* :x */ select 1",
    ],
)
def test_other_colons_are_left_alone(text: str) -> None:
    assert expand(text, VARIABLES).text == text


def test_an_unset_variable_is_reported() -> None:
    assert expand("select :x, :y, :'z'", VARIABLES).missing == ("y", "z")


def test_substituted_text_maps_back_to_source_positions() -> None:
    text = "select :x + :'name' + wrong"
    expanded = expand(text, VARIABLES)
    assert expanded.origin(expanded.text.index("wrong") + 1) == text.index("wrong") + 1
    assert expanded.origin(expanded.text.index("s'") + 1) == text.index(":'") + 1
    assert expanded.origin(1) == 1


def test_some_variables_are_settings() -> None:
    settings = Settings()
    set_variable(settings, "ON_ERROR_STOP", "0")
    set_variable(settings, "QUIET", "on")
    set_variable(settings, "ECHO", "all")
    assert (settings.stop_on_error, settings.quiet, settings.echo) == (False, True, True)


@pytest.mark.parametrize(
    ("name", "value"), [("a b", "1"), ("", "1"), ("QUIET", "perhaps"), ("AUTOCOMMIT", "off")]
)
def test_wrong_names_and_values_are_refused(name: str, value: str) -> None:
    with pytest.raises(ValueError, match=r"invalid variable name|on or off|BEGIN"):
        set_variable(Settings(), name, value)
