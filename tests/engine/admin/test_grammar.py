"""Command grammars extract a statement's arguments and predict its next tokens."""

from __future__ import annotations

import pytest

from duckraft.engine.admin.grammar import Grammar
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.parser.lexer import significant

WAYS = Grammar("DO 'what' [AT place] [FAST | SLOWLY FOR 'time'] {NOW | LATER}")


def test_the_arguments_are_found() -> None:
    found = WAYS.parse("do 'it''s' at sales.\"Old One\" slowly for '5s' later;")
    assert found.strings == {"what": "it's", "time": "5s"}
    assert found.names == {"place": ("sales", "Old One")}
    assert found.words == ["DO", "AT", "SLOWLY", "FOR", "LATER"]


def test_optional_parts_can_be_omitted() -> None:
    found = WAYS.parse("DO 'x' FAST NOW")
    assert found.words == ["DO", "FAST", "NOW"]
    assert found.names == {}


@pytest.mark.parametrize(
    ("text", "position"),
    [
        ("DO", 1),
        ("DO x NOW", 4),
        ("DO 'x'", 4),
        ("DO 'x' SOON", 8),
        ("DO 'x' AT NOW", 11),
        ("DO 'x' NOW NOW", 12),
        ("DO 'x' SLOWLY FOR NOW", 19),
    ],
)
def test_a_mismatch_fails_with_an_error_position(text: str, position: int) -> None:
    with pytest.raises(ProgrammingError) as caught:
        WAYS.parse(text)
    assert (caught.value.sqlstate, caught.value.position) == ("42601", position)
    assert caught.value.hint == WAYS.notation


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("OF (1)", ("1",)),
        ("OF (1, 'a, b', (2, 3), f(x, [4, 5]))", ("1", "'a, b'", "(2, 3)", "f(x, [4, 5])")),
        ("OF ( date '2026-01-01' )", ("date '2026-01-01'",)),
    ],
)
def test_expressions_are_captured_verbatim(text: str, values: tuple[str, ...]) -> None:
    assert Grammar("OF (value [, …])").parse(text).values == {"value": values}


@pytest.mark.parametrize("text", ["OF ()", "OF (1", "OF (1,)", "OF (,)", "OF ((1)", "OF 1"])
def test_invalid_expression_lists_are_rejected(text: str) -> None:
    with pytest.raises(ProgrammingError):
        Grammar("OF (value [, …])").parse(text)


@pytest.mark.parametrize(
    ("text", "value"),
    [("SET x = 'a ''b'''", "a 'b'"), ("SET x = 1.5", "1.5"), ("SET x = Word", "Word"), ("SET x = ''", "")],
)
def test_a_value_is_a_string_a_number_or_a_word(text: str, value: str) -> None:
    assert Grammar("SET name = value").parse(text).strings == {"value": value}


@pytest.mark.parametrize("text", ["SET x =", "SET x = (1)", "SET x = 1 2", "SET x 1", 'SET x = "a"'])
def test_nothing_else_is_a_value(text: str) -> None:
    with pytest.raises(ProgrammingError):
        Grammar("SET name = value").parse(text)


def test_all_remaining_words_can_be_captured() -> None:
    assert Grammar("HELP [command …]").parse("help show locks").words == ["HELP", "SHOW", "LOCKS"]
    assert Grammar("HELP [command …]").parse("help").words == ["HELP"]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", {"DO"}),
        ("DO", set()),
        ("DO 'x'", {"AT", "FAST", "SLOWLY", "NOW", "LATER"}),
        ("DO 'x' AT", set()),
        ("DO 'x' AT y", {"FAST", "SLOWLY", "NOW", "LATER"}),
        ("DO 'x' SLOWLY", {"FOR"}),
        ("DO 'x' FAST", {"NOW", "LATER"}),
        ("DO 'x' NOW", set()),
        ("UNDO", set()),
    ],
)
def test_possible_next_tokens_are_known(text: str, words: set[str]) -> None:
    assert WAYS.next_words(significant(text)) == words


def test_a_grammar_is_named_by_its_leading_keywords() -> None:
    assert WAYS.name == "DO"
    assert Grammar("SHOW SHARD OF table FOR VALUES (value [, …])").name == "SHOW SHARD OF"
