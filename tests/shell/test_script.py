"""Scripts are split into statements and commands."""

from __future__ import annotations

from collections.abc import Iterator

from duckraft.shell.script import CommandLine, Item, Reader, Statement, is_complete, parse, parse_stream


def parsed(text: str) -> tuple[Item, ...]:
    return tuple(parse(text))


def test_statements_know_the_line_of_their_first_word() -> None:
    assert parsed("select 1;\n-- two\n\nselect\n2; select 3") == (
        Statement("select 1", 1),
        Statement("select\n2", 4),
        Statement("select 3", 5, 4),
    )


def test_commands_can_appear_between_statements() -> None:
    assert parsed("\\timing on\nselect 1;\n  .mode csv  \nselect 2;\n\\q") == (
        CommandLine("\\timing on", 1),
        Statement("select 1", 2),
        CommandLine(".mode csv", 3, 3),
        Statement("select 2", 4),
        CommandLine("\\q", 5),
    )


def test_a_quote_in_a_command_opens_nothing() -> None:
    assert parsed("\\echo it's\nselect 1;") == (CommandLine("\\echo it's", 1), Statement("select 1", 2))


def test_a_comment_before_a_command_is_skipped() -> None:
    assert parsed("-- it's here\n/* and\n here */\n\\dt\n") == (CommandLine("\\dt", 4),)


def test_lines_inside_quotes_and_statements_are_not_commands() -> None:
    text = "select '\n\\q\n' || $$\n.quit\n$$\n.x\nfrom t;"
    assert parsed(text) == (Statement(text[:-1], 1),)


def test_a_number_with_a_leading_dot_is_not_a_command() -> None:
    assert parsed(".5") == (Statement(".5", 1),)


def test_windows_line_endings_are_whitespace() -> None:
    assert parsed("\\dt\r\nselect 1;\r\n") == (CommandLine("\\dt", 1), Statement("select 1", 2))


def test_line_ends_in_values_stay() -> None:
    assert parsed("select 'a\r\nb\rc';\r\n\\copy (select 'a\rb') to x\r\n") == (
        Statement("select 'a\r\nb\rc'", 1),
        CommandLine("\\copy (select 'a\rb') to x", 3),
    )


def test_a_carriage_return_alone_ends_a_command() -> None:
    assert parsed("select 1;\r.tables\r\\echo it's\rselect 2") == (
        Statement("select 1", 1),
        CommandLine(".tables", 1, 11),
        CommandLine("\\echo it's", 1, 19),
        Statement("select 2", 1, 30),
    )


def test_a_script_of_only_comments_is_empty() -> None:
    assert parsed("-- nothing\n/* at all */ ;\n") == ()


def test_a_command_inside_a_statement_splits_it() -> None:
    assert parsed("select 1 \\gset\nselect\n  \\if x\n  2 \\endif\n;") == (
        Statement("select 1", 1, finished=False),
        CommandLine("\\gset", 1, 10),
        Statement("select", 2, finished=False),
        CommandLine("\\if x", 3, 3),
        Statement("2", 4, 3, finished=False),
        CommandLine("\\endif", 4, 5),
    )


def test_a_backslash_in_quotes_begins_no_command() -> None:
    assert parsed("select E'\\n', \"\\x\"; -- \\q") == (Statement("select E'\\n', \"\\x\"", 1),)


def test_parts_of_a_statement_keep_their_positions() -> None:
    first, _, second, _, third = parsed("a; select b \\if x\nc,\n  d \\endif\n e")[1:]
    assert isinstance(first, Statement)
    assert isinstance(second, Statement)
    assert isinstance(third, Statement)
    whole = first.continued(second).continued(third)
    assert whole == Statement("select b\nc,\n  d\n e", 1, 4)
    assert whole.place(whole.text.index("b") + 1) == (1, 11)
    assert whole.place(whole.text.index("d") + 1) == (3, 3)
    assert whole.end == (4, 3)


def test_a_long_statement_in_pieces_is_read_once() -> None:
    reader = Reader()
    piece = "(1, 'a'),\n"
    assert list(reader.read("insert into t values\n")) == []
    for _ in range(5000):
        assert not list(reader.read(piece))
    assert not reader.is_between_statements
    (statement,) = reader.read("(1, 'a');\nselect 1")
    assert statement.text.count("a") == 5002
    assert list(reader.read("", at_end=True)) == [Statement("select 1", 5003)]


def test_a_stream_gives_each_item_as_soon_as_its_line_is_there() -> None:
    seen: list[str] = []

    def pieces() -> Iterator[str]:
        for piece in ("sel", "ect 1;\n\\ec", "ho a;b\nselect '", ";\n';", "\nselect 2"):
            yield piece
            seen.append("|")

    for item in parse_stream(pieces()):
        seen += [f"{item.line}:{item.text}"]
    assert seen == ["|", "1:select 1", "|", "2:\\echo a;b", "|", "|", "3:select ';\n'", "|", "5:select 2"]


def test_enter_runs_only_what_is_finished() -> None:
    assert is_complete("select 1;")
    assert is_complete("select 1; -- done")
    assert is_complete("")
    assert is_complete("\\dt")
    assert is_complete(" .tables")
    assert not is_complete("select 1")
    assert not is_complete("select 1; select 2")
    assert not is_complete("select ';")
    assert not is_complete("select 1 /* ;")
    assert not is_complete("/* select 1;")


def test_enter_runs_a_statement_that_a_command_sends_and_whole_conditions() -> None:
    assert is_complete("select 1 \\gset")
    assert not is_complete("\\if true\n select 1;")
    assert is_complete("\\if true\n select 1;\n\\endif")
