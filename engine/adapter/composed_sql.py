"""Runs composed SQL, which consists of pieces of the user's statement and generated text.

The position of a DuckDB error is mapped back to the user's statement, or removed if it is in generated text. Internal
names do not appear in the message.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from ..errors import Error
from ..lazy import dataclass
from ..parser.edits import Edit, in_order
from ..parser.parameters import parameters_in, position_before_numbering
from ..types import Parameters
from . import duck


@dataclass(frozen=True, slots=True)
class ComposedSql:
    """This SQL consists of pieces, each with its 0-based offset in the user's statement, or None if it is generated."""

    pieces: tuple[tuple[str, int | None], ...]

    @property
    def sql(self) -> str:
        """Return the SQL text, joined from the user's pieces and the generated ones."""
        return "".join(text for text, _ in self.pieces)

    def user_position(self, position: int) -> int | None:
        """Map a 1-based position in the complete text to the user's statement, or to None in generated text."""
        start = 0
        for text, offset in self.pieces:
            if position <= start + len(text):
                return None if offset is None else position - start + offset
            start += len(text)
        return None


def execute(
    connection: duck.Connection, composed: ComposedSql, parameters: Parameters = None
) -> duck.Connection:
    """Run composed SQL with only those of the statement's parameters that it uses. Raises errors.Error."""
    with _map_error_positions(composed.user_position):
        return duck.execute(connection, composed.sql, parameters_in(composed.sql, parameters))


def execute_whole(
    connection: duck.Connection, composed: ComposedSql, parameters: Parameters = None
) -> duck.Connection:
    """Run a complete statement with all its parameters, numbered or not. Raises errors.Error."""
    with _map_error_positions(composed.user_position):
        return duck.execute(connection, composed.sql, parameters)


def check(connection: duck.Connection, composed: ComposedSql, parameters: Parameters = None) -> None:
    """Validate composed SQL with EXPLAIN, without running it. Raises errors.Error.

    The format is JSON because DuckDB takes ten times as long to render a plan of 128 shards as to make it.
    """
    execute(connection, ComposedSql((("EXPLAIN (FORMAT json) ", None), *composed.pieces)), parameters)


@contextmanager
def in_statement(composed: ComposedSql) -> Iterator[None]:
    """Map the positions of errors in the block from the text of `composed` to the user's statement."""
    with _map_error_positions(composed.user_position):
        yield


@contextmanager
def part_of_statement(offset: int) -> Iterator[None]:
    """Shift the positions of errors in the block, which runs the part of a statement at this 0-based offset."""
    with _map_error_positions(lambda position: position + offset):
        yield


@contextmanager
def numbered_from(sql: str) -> Iterator[None]:
    """Map the positions of errors in the block from the text with numbered parameters back to `sql`."""
    with _map_error_positions(lambda position: position_before_numbering(sql, position)):
        yield


@contextmanager
def at_position(position: int | None) -> Iterator[None]:
    """Replace the positions of errors in the block, which runs generated SQL. None removes them."""
    with _map_error_positions(lambda _: position):
        yield


@contextmanager
def shown_as(internal: str, name: str) -> Iterator[None]:
    """Replace an internal table name with the user's `name` in the messages of errors in the block."""
    try:
        yield
    except Error as error:
        error.message = error.message.replace(internal, name)
        raise


@contextmanager
def _map_error_positions(moved: Callable[[int], int | None]) -> Iterator[None]:
    """Map the position of any error in the block through `moved`, and re-raise the error."""
    try:
        yield
    except Error as error:
        if error.position is not None:
            error.position = moved(error.position)
        raise


def composed_of(text: str, edits: Iterable[Edit]) -> ComposedSql:
    """Return a statement with these edits, whose errors still point into the original text."""
    pieces: list[tuple[str, int | None]] = []
    position = 0
    for edit in in_order(edits):
        pieces += [(text[position : edit.start], position), (edit.text, None)]
        position = edit.end
    return ComposedSql((*pieces, (text[position:], position)))
