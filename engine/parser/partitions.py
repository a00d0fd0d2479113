"""Python programs and nodes use partitions and sinks through dedicated statements.

    PARTITIONS OF 'query'                       takes the query's parameters; returns a row per partition
    PARTITIONS READ 'ticket'                    returns a partition as Arrow, in any session of the same user
    PARTITIONS FOR 'table', 'on conflict'       opens a sink
    PARTITIONS WRITE 'name'                     takes uploaded rows, in any session of that user; returns a receipt
    PARTITIONS WRITE 'name', 'group', 'node'    does the same for rows that this group owns
    PARTITIONS COMMIT 'name', 'receipt', …      inserts these rows, and closes the sink
    PARTITIONS CLOSE 'name'
    PARTITIONS KEEP 'name', 'query' [, catalog version, shard, …]       is sent between nodes
    PARTITIONS STAGE 'name' [, 'rows handed in']    opens a group's staging area, or adds the uploaded rows to it
    PARTITIONS STAGED 'name' [, 'file']         lists the files of that area, or returns one

`cluster/partitions` executes them.
"""

from __future__ import annotations

from enum import StrEnum

from ..errors import ProgrammingError
from ..types import quote_string
from .lexer import Kind, Lexeme, significant


class Verb(StrEnum):
    """The verb is the word after PARTITIONS."""

    OF = "OF"
    READ = "READ"
    FOR = "FOR"
    WRITE = "WRITE"
    COMMIT = "COMMIT"
    CLOSE = "CLOSE"
    KEEP = "KEEP"
    STAGE = "STAGE"
    STAGED = "STAGED"


DIRECT = {"direct": True}
"""These parameters make PARTITIONS FOR describe the table's owners. Earlier releases ignore them."""
_MAX_DIGITS = 18


def partitions_sql(verb: Verb, *arguments: str | int) -> str:
    """Return the SQL `PARTITIONS <verb> <arguments>`, with string arguments quoted."""
    listed = (
        quote_string(argument) if isinstance(argument, str) else str(argument) for argument in arguments
    )
    return f"PARTITIONS {verb} {', '.join(listed)}"


def parse_partitions(sql: str) -> tuple[Verb, list[str | int]]:
    """Return the verb and arguments of a PARTITIONS statement. Raises ProgrammingError (42601)."""
    lexemes = [lexeme for lexeme in significant(sql) if lexeme.text != ";"]
    if len(lexemes) < 3 or lexemes[1].upper not in Verb.__members__:
        raise malformed()
    if len(lexemes) % 2 == 0 or any(lexeme.text != "," for lexeme in lexemes[3::2]):
        raise malformed()
    return Verb(lexemes[1].upper), [_argument(lexeme) for lexeme in lexemes[2::2]]


def _argument(lexeme: Lexeme) -> str | int:
    """Return the value of a string or unsigned integer argument of PARTITIONS. Raises ProgrammingError."""
    text = lexeme.text
    if lexeme.kind is Kind.STRING and len(text) > 1 and text[0] == text[-1] == "'":
        return text[1:-1].replace("''", "'")
    if text.isascii() and text.isdigit() and len(text) <= _MAX_DIGITS:
        return int(text)
    raise malformed()


def malformed() -> ProgrammingError:
    """Return the syntax error for an invalid PARTITIONS statement."""
    return ProgrammingError(
        "syntax error after PARTITIONS",
        sqlstate="42601",
        hint="Use `connection.partitions()` or `connection.sink()` in Python to send these statements.",
    )
