"""A translation applies dialect edits to a statement, and maps positions in the result back to the original.

The edits themselves come from `differences`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import lru_cache

from ...errors import Error
from ...lazy import dataclass
from ...parser.dialect import Dialect
from ...parser.edits import Edit, in_order
from ...types import Parameters
from . import differences

_CACHE_SIZE = 1024
_LONG = 16_384


@dataclass(frozen=True, slots=True)
class Translation:
    """A `Translation` holds the `text` that DuckDB runs, and a map back to the user's statement.

    Each of `pieces` gives its offset in `text`, its offset in the original, and whether it was inserted.
    """

    text: str
    pieces: tuple[tuple[int, int, bool], ...]
    before: Translation | None = None
    """This is the earlier translation that this one was applied to, if any."""
    parameters: Parameters = None
    """If set, these values replace the statement's parameters."""

    def user_position(self, position: int) -> int:
        """Map a 1-based position in `text` to the user's statement. Inserted text maps to its insertion point."""
        start, offset, is_inserted = next(piece for piece in reversed(self.pieces) if piece[0] < position)
        found = offset + 1 if is_inserted else position - start + offset
        return found if self.before is None else self.before.user_position(found)

    def relocate(self, error: Error) -> None:
        """Change an error's position to refer to the user's statement."""
        if error.position is not None:
            error.position = self.user_position(error.position)

    @contextmanager
    def positions(self) -> Iterator[None]:
        """Map the position of any error raised in the block back to the user's statement."""
        try:
            yield
        except Error as error:
            self.relocate(error)
            raise


def rewritten(sql: str, text: str) -> Translation:
    """Return the rewritten SQL `text` with a map from its error positions back to the original `sql`.

    The map is derived from their common prefix and suffix.
    """
    shorter = min(len(sql), len(text))
    start = next((at for at in range(shorter) if sql[at] != text[at]), shorter)
    end = next((at for at in range(shorter - start) if sql[-1 - at] != text[-1 - at]), shorter - start)
    pieces = ((0, 0, False), (start, start, True), (len(text) - end, len(sql) - end, False))
    return Translation(text, tuple(piece for piece in pieces if piece[0] < len(text)))


def in_duckdb(sql: str, dialect: Dialect) -> Translation | None:
    """Translate a statement into DuckDB's SQL, or return None if nothing changes. Raises errors.Error."""
    if dialect is Dialect.DUCKDB or not differences.may_differ(sql):
        return None
    return _translate_cached(sql) if len(sql) <= _LONG else _translate(sql)


@lru_cache(maxsize=_CACHE_SIZE)
def _translate_cached(sql: str) -> Translation | None:
    """Return the cached translation of a statement from PostgreSQL's dialect to DuckDB's, or None if it needs none."""
    return _translate(sql)


def _translate(sql: str) -> Translation | None:
    """Rewrite the syntax whose meaning differs between PostgreSQL and DuckDB. Return None if there is none."""
    return translation_of(sql, differences.edits(sql))


def translation_of(sql: str, edits: Iterable[Edit]) -> Translation | None:
    """Return the edited statement with a map back to its original positions, or None if there are no edits."""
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
