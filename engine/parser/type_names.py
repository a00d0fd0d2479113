"""DuckDB type names are parsed into their parts.

`parse_type` accepts every column type that DuckDB prints, and the common aliases of scalar types. An unknown name is a
type without parts, not an error. Wire formats are handled elsewhere.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache

from ..errors import ProgrammingError
from ..lazy import dataclass

_TOKEN = re.compile(
    r"""\s*(?:"(?P<quoted>(?:[^"]|"")*)"|'(?P<string>(?:[^']|'')*)'|(?P<other>[^\s"'()\[\],]+|.))"""
)

_ALIASES = {
    "INT": "INTEGER", "INT4": "INTEGER", "SIGNED": "INTEGER", "INT8": "BIGINT", "LONG": "BIGINT",
    "INT2": "SMALLINT", "SHORT": "SMALLINT", "INT1": "TINYINT", "INT128": "HUGEINT",
    "FLOAT4": "FLOAT", "REAL": "FLOAT", "FLOAT8": "DOUBLE", "DOUBLE PRECISION": "DOUBLE",
    "NUMERIC": "DECIMAL", "TEXT": "VARCHAR", "STRING": "VARCHAR", "CHAR": "VARCHAR", "BPCHAR": "VARCHAR",
    "BYTEA": "BLOB", "BINARY": "BLOB", "VARBINARY": "BLOB", "BOOL": "BOOLEAN", "LOGICAL": "BOOLEAN",
    "TIMESTAMPTZ": "TIMESTAMP WITH TIME ZONE", "TIMETZ": "TIME WITH TIME ZONE", "DATETIME": "TIMESTAMP",
    "BITSTRING": "BIT", "GUID": "UUID",
}  # fmt: skip

_MAX_DEPTH = 100

_MAX_CACHED_LENGTH = 1000
"""Longer names are not cached, so that a client cannot exhaust memory with them."""


@dataclass(frozen=True, slots=True)
class Type:
    """A `Type` is a parsed type name.

    - `name` is the uppercase base name, with `LIST` for `T[]` and `ARRAY` for `T[3]`.
    - `parts` has a LIST's or ARRAY's element, a MAP's key and value, or the members of a STRUCT, TUPLE or UNION.
    - `names` has the member names of a STRUCT or UNION.
    - `numbers` has a DECIMAL's precision and scale, if given, or an ARRAY's length.
    - `texts` has an ENUM's labels or a GEOMETRY's reference system.
    """

    name: str
    parts: tuple[Type, ...] = ()
    names: tuple[str, ...] = ()
    numbers: tuple[int, ...] = ()
    texts: tuple[str, ...] = ()


def parse_type(text: str) -> Type:
    """Parse a type name. Raises ProgrammingError (42601) if it is malformed."""
    return _parse_cached(text) if len(text) <= _MAX_CACHED_LENGTH else _Parser(text).parse()


@lru_cache(maxsize=2048)
def _parse_cached(text: str) -> Type:
    """Parse a DuckDB type name into a `Type`, with an LRU cache."""
    return _Parser(text).parse()


class _Parser:
    """This is a recursive descent parser for one DuckDB type name."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._tokens = [
            (str(match.lastgroup), str(match[str(match.lastgroup)]))
            for match in _TOKEN.finditer(text.strip())
        ]
        self._next = 0
        self._depth = 0

    def parse(self) -> Type:
        """Parse the whole text as one type. Raises ProgrammingError if anything follows it."""
        found = self._type()
        if self._next < len(self._tokens):
            raise self._error()
        return found

    def _type(self) -> Type:
        """Parse a type with its `[]` and `[n]` suffixes, rejecting nesting beyond `_MAX_DEPTH`."""
        self._depth += 1
        if self._depth > _MAX_DEPTH:
            raise self._error()
        found = self._base()
        while self._accept("["):
            if self._accept("]"):
                found = Type("LIST", (found,))
            else:
                length = self._number()
                self._expect("]")
                found = Type("ARRAY", (found,), numbers=(length,))
        self._depth -= 1
        return found

    def _base(self) -> Type:
        """Parse a type's name, resolving aliases, and its parenthesized members or modifiers, but no array suffix."""
        kind, text = self._token()
        if kind == "string" or text in ("(", ")", "[", "]", ","):
            raise self._error()
        if kind == "quoted":
            return Type(text.replace('""', '"').upper())
        words = [text.upper()]
        while self._peek() not in (None, "(", ")", "[", "]", ","):
            words.append(self._token()[1].upper())
        name = " ".join(words)
        name = _ALIASES.get(name, name)
        if not self._accept("("):
            return Type(name)
        match name:
            case "STRUCT" | "UNION":
                members = self._list(self._member)
                return Type(name, tuple(part for _, part in members), tuple(member for member, _ in members))
            case "MAP" | "TUPLE":
                return Type(name, tuple(self._list(self._type)))
            case "DECIMAL":
                return Type(name, numbers=tuple(self._list(self._number)))
        tokens = self._list(self._token)
        return Type(name, texts=tuple(text.replace("''", "'") for kind, text in tokens if kind == "string"))

    def _list[One](self, read_item: Callable[[], One]) -> list[One]:
        """Parse comma-separated items through the closing parenthesis."""
        found = [read_item()]
        while self._accept(","):
            found.append(read_item())
        self._expect(")")
        return found

    def _member(self) -> tuple[str, Type]:
        """Parse one member of a STRUCT or UNION, and return its name and type."""
        kind, text = self._token()
        return (text.replace('""', '"') if kind == "quoted" else text), self._type()

    def _number(self) -> int:
        """Consume and return an unsigned integer of at most nine digits. Raises ProgrammingError."""
        _, text = self._token()
        if not text.isdecimal() or len(text) > 9:
            raise self._error()
        return int(text)

    def _token(self) -> tuple[str, str]:
        """Consume the next token and return its kind and text. Raises ProgrammingError at the end of the text."""
        if self._next >= len(self._tokens):
            raise self._error()
        self._next += 1
        return self._tokens[self._next - 1]

    def _peek(self) -> str | None:
        """Return the next token, tagging quoted text so that it cannot be mistaken for punctuation."""
        if self._next >= len(self._tokens):
            return None
        kind, text = self._tokens[self._next]
        return text if kind == "other" else f"{kind} {text}"

    def _accept(self, sign: str) -> bool:
        """Consume the next token if it is the given punctuation, and return whether it was."""
        found = self._peek() == sign
        self._next += found
        return found

    def _expect(self, sign: str) -> None:
        """Consume the given punctuation, or raise ProgrammingError if something else is next."""
        if not self._accept(sign):
            raise self._error()

    def _error(self) -> ProgrammingError:
        """Return the "invalid type name" error (42601), which quotes up to 80 characters of the text."""
        shown = self._text if len(self._text) <= 80 else f"{self._text[:80]}…"
        return ProgrammingError(
            f'invalid type name "{shown}"', sqlstate="42601", hint="Specify a type such as DECIMAL(10,2)."
        )
