"""A statement in DuckDB's SQL that was made of one in another dialect, and the way back to the places in that.

Leaves to others: what changes (`differences`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import lru_cache

from ...errors import Error
from ...lazy import dataclass
from ...parser.dialect import Dialect
from ...parser.edits import Edit, in_order
from . import differences

_REMEMBERED_TEXTS = 1024
_LONG = 16_384


@dataclass(frozen=True, slots=True)
class Translation:
    """text: what DuckDB is to run. pieces: where each begins, there and in the user's statement; whether it is ours."""

    text: str
    pieces: tuple[tuple[int, int, bool], ...]
    before: Translation | None = None
    """What was made of the user's statement first, if this was made of that."""

    def user_position(self, position: int) -> int:
        """Where in the user's statement a position of the text is; what we have put in is where it was put. From 1."""
        start, offset, is_ours = next(piece for piece in reversed(self.pieces) if piece[0] < position)
        found = offset + 1 if is_ours else position - start + offset
        return found if self.before is None else self.before.user_position(found)

    def relocate(self, error: Error) -> None:
        """Have an error that was found in the text say where it is in the user's statement."""
        if error.position is not None:
            error.position = self.user_position(error.position)

    @contextmanager
    def positions(self) -> Iterator[None]:
        """Errors inside have positions in the text; outside they have those in the user's statement."""
        try:
            yield
        except Error as error:
            self.relocate(error)
            raise


def rewritten(sql: str, text: str) -> Translation:
    """A statement that somebody else has rewritten: what is the same at both ends tells the places."""
    shorter = min(len(sql), len(text))
    start = next((at for at in range(shorter) if sql[at] != text[at]), shorter)
    end = next((at for at in range(shorter - start) if sql[-1 - at] != text[-1 - at]), shorter - start)
    pieces = ((0, 0, False), (start, start, True), (len(text) - end, len(sql) - end, False))
    return Translation(text, tuple(piece for piece in pieces if piece[0] < len(text)))


def in_duckdb(sql: str, dialect: Dialect) -> Translation | None:
    """A statement of this dialect in DuckDB's; None if it is the same in both. Raises errors.Error."""
    if dialect is Dialect.DUCKDB or not differences.may_differ(sql):
        return None
    return _remembered(sql) if len(sql) <= _LONG else _made(sql)


@lru_cache(maxsize=_REMEMBERED_TEXTS)
def _remembered(sql: str) -> Translation | None:
    """The same texts come again and again."""
    return _made(sql)


def _made(sql: str) -> Translation | None:
    return translation_of(sql, differences.edits(sql))


def translation_of(sql: str, edits: Iterable[Edit]) -> Translation | None:
    """A text with changes made; None if there are none."""
    texts: list[str] = []
    pieces: list[tuple[int, int, bool]] = []
    length = position = 0

    def put(text: str, offset: int, *, is_ours: bool) -> None:
        nonlocal length
        if text:
            pieces.append((length, offset, is_ours))
            texts.append(text)
            length += len(text)

    for edit in in_order(edits):
        if edit.start >= position:
            put(sql[position : edit.start], position, is_ours=False)
            put(edit.text, edit.start, is_ours=True)
            position = edit.end
    if not pieces:
        return None
    put(sql[position:], position, is_ours=False)
    return Translation("".join(texts), tuple(pieces))
