"""The lexer is lossless, and treats quotes, dollar quotes and comments as DuckDB does."""

from __future__ import annotations

import duckdb
import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.parser.lexer import Kind, first_word, matching_parenthesis, scan, significant
from duckraft.engine.parser.split import split_script

_BLANKS = "\t\n\v\f\r \xa0\u202f\u205f\u2060\u3000\ufeff" + "".join(map(chr, range(0x2000, 0x200C)))
NASTY = "'\"$;/*-()[]{}a1_eExXuU&\\\n ?.é鸭,="


@pytest.mark.slow
@given(st.text(st.sampled_from(NASTY), max_size=40) | st.text(max_size=40))
def test_lexemes_and_blanks_add_up_to_any_text(text: str) -> None:
    position = 0
    for lexeme in scan(text):
        assert text[position : lexeme.start].strip(_BLANKS) == ""
        assert text[lexeme.start : lexeme.end] == lexeme.text
        assert lexeme.text
        position = lexeme.end
    assert text[position:].strip(_BLANKS) == ""


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("word", Kind.WORD),
        ("größe_1", Kind.WORD),
        ("鸭", Kind.WORD),
        ("🦆$$", Kind.WORD),
        ("\u2028\x85\x1c$$", Kind.WORD),
        ('"a ""quoted"" name;"', Kind.QUOTED),
        ("`a ``quoted`` name; --`", Kind.QUOTED),
        ("'it''s; -- not /* a comment'", Kind.STRING),
        (r"e'a\'; b'", Kind.STRING),
        ("x'00ff'", Kind.STRING),
        ("$$ ; ' \" $$", Kind.STRING),
        ("$tag$ $$ ; $other$ $tag$", Kind.STRING),
        ("''", Kind.STRING),
        ("12", Kind.NUMBER),
        ("1_000.5e-3", Kind.NUMBER),
        (".5", Kind.NUMBER),
        ("1.", Kind.NUMBER),
        ("?", Kind.PARAMETER),
        ("?2", Kind.PARAMETER),
        ("$1", Kind.PARAMETER),
        ("$name", Kind.PARAMETER),
        ("-- to the end ; '", Kind.COMMENT),
        ("/* one /* two */ ; */", Kind.COMMENT),
        ("->>", Kind.SYMBOL),
        (";", Kind.SYMBOL),
        ("'never closed ; ", Kind.UNFINISHED),
        ('"never closed ; ', Kind.UNFINISHED),
        ("`never closed ; ", Kind.UNFINISHED),
        ("$$ never closed ' ", Kind.UNFINISHED),
        ("/* one /* two */ ", Kind.UNFINISHED),
        (r"e'never closed\'", Kind.UNFINISHED),
    ],
)
def test_a_text_that_is_one_lexeme(text: str, kind: Kind) -> None:
    assert [(lexeme.kind, lexeme.text) for lexeme in scan(text)] == [(kind, text)]


@pytest.mark.parametrize("end", ["\n", "\r"])
def test_any_line_terminator_ends_a_comment(end: str) -> None:
    assert [lexeme.text for lexeme in scan(f"1 --;{end};2")] == ["1", "--;", ";", "2"]


@pytest.mark.parametrize("blank", "\t\n\v\f\r \xa0\u2000\u200b\u202f\u205f\u2060\u3000\ufeff")
def test_duckdb_whitespace_separates_lexemes(blank: str) -> None:
    assert [lexeme.text for lexeme in scan(f"a{blank}b")] == ["a", "b"]


@pytest.mark.parametrize("tail", ["'", '"', "`", "$$", "--", "/*", ";", "a", "1", "\r", "\n"])
def test_no_character_hides_a_statement_that_duckdb_sees(tail: str) -> None:
    hiding = []
    for character in (*map(chr, range(256)), "\u2028", "\u3000", "\u200c", "🦆", "\uffff"):
        text = f"SELECT 1{character}{tail};SELECT 2"
        try:
            seen = len(duckdb.extract_statements(text))
        except duckdb.Error:
            continue
        if len(split_script(text).all_statements()) != seen:
            hiding.append(character)
    assert hiding == []


def test_an_operator_ends_where_a_comment_begins() -> None:
    assert [lexeme.text for lexeme in scan("a+--b\n-/*c*/1")] == ["a", "+", "--b", "-", "/*c*/", "1"]


def test_a_parameter_is_not_the_start_of_a_dollar_quote() -> None:
    assert [lexeme.kind for lexeme in scan("$1 + $2")] == [Kind.PARAMETER, Kind.SYMBOL, Kind.PARAMETER]
    assert [lexeme.text for lexeme in scan("$1b$$;2")] == ["$1", "b$$", ";", "2"]


def test_upper_and_identifier_distinguish_keywords_from_names() -> None:
    word, quoted, string = scan("""Select "Se""lect" 'select'""")
    assert (word.upper, quoted.upper, string.upper) == ("SELECT", "", "")
    assert (word.identifier, quoted.identifier) == ("Select", 'Se"lect')
    assert scan('`Se``l""ect`')[0].identifier == 'Se`l""ect'


def test_parentheses_are_matched_outside_of_quotes_and_comments() -> None:
    lexemes = significant("f(a, ')', /* ) */ g(b), \")\") x")
    opening = next(index for index, lexeme in enumerate(lexemes) if lexeme.text == "(")
    closing = matching_parenthesis(lexemes, opening)
    assert closing is not None
    assert lexemes[closing + 1].text == "x"
    assert matching_parenthesis(significant("(a (b)"), 0) is None


@pytest.mark.parametrize(
    ("literal", "expected"),
    [
        ("'it''s'", "it's"),
        (r"'a\n'", r"a\n"),
        (r"E'a\n\\x41\'''\101\x42\u00e9'", "a\n\\x41''ABé"),
        ("$$it's$$", "it's"),
        ("$tag$a$$b$tag$", "a$$b"),
        ("x'41'", None),
        (r"U&'\00e9'", None),
        ('"name"', None),
    ],
)
def test_a_string_literal_is_decoded(literal: str, expected: str | None) -> None:
    (lexeme,) = scan(literal)
    assert lexeme.string == expected


@pytest.mark.parametrize(
    ("text", "word"),
    [
        ("commit;", "COMMIT"),
        ("; /* a /* b */ */ -- c\n\ufeffdrop/**/x", "DROP"),
        ("set_1 x", "SET_1"),
        ("(from t)", ""),
        ("e'x'", ""),
        ("", ""),
    ],
)
def test_the_first_word_is_that_of_the_statement(text, word):
    assert first_word(text) == word


def test_a_sign_is_not_part_of_an_equals_sign():
    assert [one.text for one in significant("a=-1,b=+c=--x\n=>")] == [*"a=-1,b=+c=", "=>"]
