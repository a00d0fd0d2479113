"""CREATE DATABASE and DROP DATABASE are parsed for `commands/databases.py`, which executes them.

Options that duckraft cannot honor are rejected.
"""

from __future__ import annotations

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .lexer import Kind
from .words import Words

CREATE_USAGE = "CREATE DATABASE [IF NOT EXISTS] name [OWNER role] [TEMPLATE database] [ENCODING 'UTF8']"
DROP_USAGE = "DROP DATABASE [IF EXISTS] name [WITH (FORCE)]"

_NAME_BYTES = 63
_EMPTY_TEMPLATES = frozenset({"template0", "template1"})
_LOCALES = frozenset({"c", "posix", "c.utf8"})
_FIXED = {
    "ENCODING": frozenset({"utf8", "unicode"}),
    "LOCALE": _LOCALES,
    "LC_COLLATE": _LOCALES,
    "LC_CTYPE": _LOCALES,
    "TABLESPACE": frozenset({"pg_default"}),
    "CONNECTION LIMIT": frozenset({"-1"}),
    "IS_TEMPLATE": frozenset({"false"}),
    "ALLOW_CONNECTIONS": frozenset({"true"}),
}
"""These PostgreSQL options are fixed for all databases. Each maps to the accepted spellings of its value."""


@dataclass(frozen=True, slots=True)
class CreateDatabase:
    """This is a parsed CREATE DATABASE. `owner` defaults to the creator, and `template` to an empty database."""

    name: str
    if_not_exists: bool
    owner: str | None = None
    template: str | None = None


@dataclass(frozen=True, slots=True)
class DropDatabase:
    """This is a parsed DROP DATABASE. `force` disconnects its clients."""

    name: str
    if_exists: bool
    force: bool


def parse_database(text: str) -> CreateDatabase | DropDatabase:
    """Parse CREATE DATABASE or DROP DATABASE. Raises ProgrammingError or NotSupportedError."""
    words = Words(text, DROP_USAGE)
    if words.take("DROP", "DATABASE"):
        if_exists = words.take("IF", "EXISTS")
        name = _name(words)
        force = words.take("WITH", "(", "FORCE", ")") or words.take("(", "FORCE", ")")
        words.finish()
        return DropDatabase(name, if_exists, force)
    words.usage = CREATE_USAGE
    words.expect("CREATE", "DATABASE")
    if_not_exists = words.take("IF", "NOT", "EXISTS")
    name = _name(words)
    words.take("WITH")
    options: dict[str, str] = {}
    while not words.at_end:
        options.update(_option(words))
    template = options.get("TEMPLATE")
    return CreateDatabase(
        name, if_not_exists, options.get("OWNER"), None if template in _EMPTY_TEMPLATES else template
    )


def _name(words: Words) -> str:
    """Consume a name, and return it in lowercase unless it is quoted, as PostgreSQL does.

    Raises ProgrammingError (42602) unless it is printable and 1 to 63 bytes long.
    """
    lexeme, position = words.next, words.position
    name = words.name()
    if not 0 < len(name.encode(errors="replace")) <= _NAME_BYTES or not name.isprintable():
        raise ProgrammingError(
            f"database name must be printable and 1 to {_NAME_BYTES} bytes long",
            sqlstate="42602",
            position=position,
        )
    return name if lexeme is not None and lexeme.kind is Kind.QUOTED else fold(name)


def _option(words: Words) -> dict[str, str]:
    """Consume a CREATE DATABASE option, and return {name: value} for OWNER or TEMPLATE, otherwise {}.

    Raises NotSupportedError for a value that duckraft cannot honor.
    """
    position = words.position
    option = next((known for known in ("OWNER", "TEMPLATE", *_FIXED) if words.take(*known.split())), None)
    if option is None:
        raise words.error()
    words.take("=")
    if words.take("DEFAULT"):
        return {}
    is_name = words.next is not None and words.next.kind in (Kind.WORD, Kind.QUOTED)
    value = _name(words) if is_name else "-" * words.take("-") + words.value()
    if option not in _FIXED:
        return {option: value}
    if value.lower().replace("utf-8", "utf8") not in _FIXED[option]:
        raise NotSupportedError(
            f"a database with {option} {value} is not supported",
            hint="Omit the option. Strings are UTF8 and are compared bytewise unless a column specifies COLLATE.",
            position=position,
        )
    return {}
