"""The statements by which Python programs, and nodes, ask for partitions and sinks.

    PARTITIONS OF 'query'                       with the parameters of the query; a row for each partition
    PARTITIONS READ 'ticket'                    its rows, as Arrow, in any session of the same user
    PARTITIONS FOR 'table', 'on conflict'       opens a sink
    PARTITIONS WRITE 'name'                     with rows handed in, in any session of the same user; a receipt
    PARTITIONS COMMIT 'name', 'receipt', …      inserts these rows, and closes the sink
    PARTITIONS CLOSE 'name'
    PARTITIONS KEEP 'name', 'query' [, catalog version, shard, …]       from one node to another

Leaves to others: what they do (`cluster/partitions`).
"""

from __future__ import annotations

from enum import StrEnum

from ..errors import ProgrammingError
from ..types import quote_string
from .lexer import Kind, Lexeme, significant


class Verb(StrEnum):
    """The second word."""

    OF = "OF"
    READ = "READ"
    FOR = "FOR"
    WRITE = "WRITE"
    COMMIT = "COMMIT"
    CLOSE = "CLOSE"
    KEEP = "KEEP"


_DIGITS_MAX = 18


def statement_of(verb: Verb, *arguments: str | int) -> str:
    """The text of one."""
    listed = (quote_string(one) if isinstance(one, str) else str(one) for one in arguments)
    return f"PARTITIONS {verb} {', '.join(listed)}"


def parse_partitions(sql: str) -> tuple[Verb, list[str | int]]:
    """What `statement_of` was called on. Raises ProgrammingError (42601)."""
    lexemes = [lexeme for lexeme in significant(sql) if lexeme.text != ";"]
    if len(lexemes) < 3 or lexemes[1].upper not in Verb.__members__:
        raise malformed()
    if len(lexemes) % 2 == 0 or any(lexeme.text != "," for lexeme in lexemes[3::2]):
        raise malformed()
    return Verb(lexemes[1].upper), [_argument(lexeme) for lexeme in lexemes[2::2]]


def _argument(lexeme: Lexeme) -> str | int:
    text = lexeme.text
    if lexeme.kind is Kind.STRING and len(text) > 1 and text[0] == text[-1] == "'":
        return text[1:-1].replace("''", "'")
    if text.isascii() and text.isdigit() and len(text) <= _DIGITS_MAX:
        return int(text)
    raise malformed()


def malformed() -> ProgrammingError:
    """That a statement which begins with PARTITIONS is none of these."""
    return ProgrammingError(
        "syntax error after PARTITIONS",
        sqlstate="42601",
        hint="Use `connection.partitions()` or `connection.sink()` in Python to send these statements.",
    )
