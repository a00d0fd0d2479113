"""Tables omit rows and columns to fit the terminal."""

from __future__ import annotations

import re

import pytest

from duckraft.engine.types import Column, Row
from duckraft.shell.formats import Screen, Style
from duckraft.shell.formats.cells import display_width
from duckraft.shell.formats.theme import THEMES

from .batches import KINDS, render


def fitted(
    columns: list[Column], *batches: list[Row], width: int = 80, max_rows: int = 10, kind: str = "values"
) -> str:
    """Render the table for a terminal of this size."""
    return render("table", columns, *batches, style=Style(screen=Screen(width, max_rows)), kind=kind)


@pytest.mark.parametrize("kind", KINDS)
def test_a_small_result_is_shown_whole_with_its_types(kind: str) -> None:
    text = fitted(
        [Column("id", "INTEGER"), Column("t", "VARCHAR")], [(1, "a"), (22, None), (3, "")], kind=kind
    )
    assert (
        text
        == """\
┌─────────┬─────────┐
│      id │ t       │
│ integer │ varchar │
├─────────┼─────────┤
│       1 │ a       │
│      22 │ NULL    │
│       3 │         │
└─────────┴─────────┘
(3 rows)
"""
    )


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("batch_rows", [1, 3, 7, 100])
def test_rows_in_the_middle_are_left_out_and_counted(batch_rows: int, kind: str) -> None:
    numbers = list(range(100))
    batches = [[(n,) for n in numbers[at : at + batch_rows]] for at in range(0, 100, batch_rows)]
    text = fitted([Column("n", "BIGINT")], *batches, max_rows=5, kind=kind)
    assert re.findall(r"│ +(\S+) │", text) == ["n", "bigint", "0", "1", "2", "⋮", "98", "99"]
    assert text.endswith("\n(100 rows, 5 shown: \\pset max_rows 0 shows all)\n")


def test_a_result_of_just_as_many_rows_as_fit_is_shown_whole() -> None:
    text = fitted([Column("n", "BIGINT")], [(n,) for n in range(5)], max_rows=5)
    assert "⋮" not in text
    assert text.endswith("\n(5 rows)\n")


def test_all_rows_are_shown_if_there_is_no_limit() -> None:
    assert fitted([Column("n", "BIGINT")], [(n,) for n in range(100)], max_rows=0).count("\n") == 106


def test_the_first_columns_and_the_last_one_are_shown_where_not_all_fit() -> None:
    columns = [Column(f"column_{n}", "INTEGER") for n in range(20)]
    text = fitted(columns, [tuple(range(20))], width=60)
    assert text.splitlines()[1] == "│ column_0 │ column_1 │ column_2 │ … │ column_19 │"
    assert text.endswith("\n(1 row; 20 columns, 4 shown: \\x shows all)\n")


@pytest.mark.parametrize("width", [20, 33, 47, 80, 200])
def test_no_line_is_wider_than_the_terminal(width: int) -> None:
    columns = [
        Column(name, "VARCHAR")
        for name in ("short", "a rather long name of a column", "日本語", "👩‍👩‍👧", "x")
    ]
    row = ("a", "b" * 100, "短" * 50, "é" * 30, "👍🏽" * 20)
    text = fitted(columns, [row, row], width=width)
    widths = {display_width(line) for line in text.splitlines()[:-1]}
    assert len(widths) == 1
    assert widths.pop() <= width


def test_spare_width_goes_to_long_strings() -> None:
    text = fitted([Column("a", "VARCHAR"), Column("b", "VARCHAR")], [("x", "y" * 100)], width=60)
    assert display_width(text.splitlines()[0]) == 60
    assert "y" * 40 + "…" in text


@pytest.mark.parametrize("kind", KINDS)
def test_one_long_text_is_printed_as_it_is(kind: str) -> None:
    column = Column("sql", "VARCHAR")
    assert fitted([column], [("CREATE\n\tTABLE",)], kind=kind) == "CREATE\n\\tTABLE\n"
    assert fitted([column], [("x" * 77,)], kind=kind) == "x" * 77 + "\n"
    assert fitted([column], [("x" * 76,)], kind=kind).startswith("┌")
    assert fitted([column], [(None,)], kind=kind).startswith("┌")


def test_numbers_are_never_truncated() -> None:
    columns = [Column("t", "VARCHAR"), Column("n", "HUGEINT"), Column("u", "VARCHAR")]
    for width in range(1, 100):
        text = fitted(columns, [("word " * 20, 10**30, "word " * 20)], width=width)
        assert re.search(r"10+…", text) is None


def test_a_terminal_of_one_column_gets_the_first_column_of_the_result() -> None:
    text = fitted([Column("n", "INTEGER"), Column("t", "VARCHAR")], [(7, "abc")], width=1)
    assert "7" in text


def test_colour_codes_do_not_count_toward_width() -> None:
    style = Style(screen=Screen(80), theme=THEMES["dark"])
    columns = [Column("t", "VARCHAR")]
    painted = render("table", columns, [("a",), (None,)], style=style)
    assert f"{style.theme.null}NULL\x1b[0m" in painted
    assert re.sub(r"\x1b\[[\d;]*m", "", painted) == fitted(columns, [("a",), (None,)])


def test_automatic_expanded_display_applies_to_wide_results() -> None:
    columns = [Column("a", "INTEGER"), Column("b", "INTEGER"), Column("c", "INTEGER")]
    narrow, wide = (
        render("table", columns, [(1, 2, 3)], [(4, 5, 6)], style=Style(screen=Screen(width, 1, expands=True)))
        for width in (20, 80)
    )
    assert narrow == "a = 1\nb = 2\nc = 3\n\na = 4\nb = 5\nc = 6\n"
    assert wide.startswith("┌")
    assert wide.endswith("(2 rows, 1 shown: \\pset max_rows 0 shows all)\n")
