"""The parser for the statements that configure row-level security raises ProgrammingError (42601)."""

from __future__ import annotations

from ..lazy import dataclass
from .edits import blanked
from .lexer import matching_parenthesis
from .reader import Piece, Reader
from .words import Words

ALL = "ALL"
COMMANDS = (ALL, "SELECT", "INSERT", "UPDATE", "DELETE")
CURRENT_USER, SESSION_USER = "\0current", "\0session"
"""These stand for the keywords in a list of roles."""

VIEW_OPTIONS = {"SECURITY_BARRIER": "is_barrier", "SECURITY_INVOKER": "is_invoker"}
"""This maps the options of a view to the fields of its `RowSecurity`."""

_OPTIONS_USAGE = "({security_barrier | security_invoker} [= {true | false}] [, …])"
_KEYWORD_ROLES = {"CURRENT_USER": CURRENT_USER, "CURRENT_ROLE": CURRENT_USER, "SESSION_USER": SESSION_USER}
_CLAUSES = "[TO role [, …]] [USING (condition)] [WITH CHECK (condition)]"
_USAGES = {
    "CREATE": f"CREATE POLICY name ON table [AS {{PERMISSIVE | RESTRICTIVE}}]"
    f" [FOR {{{' | '.join(COMMANDS)}}}] {_CLAUSES}",
    "ALTER": f"ALTER POLICY name ON table {{RENAME TO name | {_CLAUSES}}}",
    "DROP": "DROP POLICY [IF EXISTS] name ON table",
}
_SWITCH_USAGE = (
    "ALTER TABLE name {ENABLE | DISABLE | [NO] FORCE} ROW LEVEL SECURITY, or ALTER VIEW name SET"
    f" {_OPTIONS_USAGE}. Other actions need a statement of their own."
)
_SWITCHES = {
    ("ENABLE",): ("is_enabled", True),
    ("DISABLE",): ("is_enabled", False),
    ("FORCE",): ("is_forced", True),
    ("NO", "FORCE"): ("is_forced", False),
}


@dataclass(frozen=True, slots=True)
class PolicyStatement:
    """This is a parsed CREATE, ALTER or DROP POLICY."""

    verb: str
    name: str
    table: tuple[str, ...]
    if_exists: bool = False
    new_name: str = ""
    is_permissive: bool = True
    command: str = ALL
    roles: tuple[str, ...] = ()
    using: Piece | None = None
    check: Piece | None = None


@dataclass(frozen=True, slots=True)
class SecuritySwitch:
    """This is an ALTER of a table or view that sets `fields` of its `RowSecurity`."""

    kind: str
    table: tuple[str, ...]
    if_exists: bool
    fields: dict[str, bool]


def parse_policy(text: str) -> PolicyStatement:
    """Parse a CREATE, ALTER or DROP POLICY."""
    words = Words(text, "")
    verb = words.name().upper()
    words.usage = _USAGES[verb]
    words.expect("POLICY")
    if_exists = verb == "DROP" and words.take("IF", "EXISTS")
    name = words.name()
    words.expect("ON")
    table = words.qualified_name()
    if verb == "DROP":
        words.take_one("CASCADE", "RESTRICT")
        parsed = PolicyStatement(verb, name, table, if_exists)
    elif verb == "ALTER" and words.take("RENAME", "TO"):
        parsed = PolicyStatement(verb, name, table, new_name=words.name())
    else:
        mode = _one_of(words, "PERMISSIVE", "RESTRICTIVE") if verb == "CREATE" and words.take("AS") else ""
        parsed = PolicyStatement(
            verb,
            name,
            table,
            is_permissive=mode != "RESTRICTIVE",
            command=_one_of(words, *COMMANDS) if verb == "CREATE" and words.take("FOR") else ALL,
            roles=_roles(words) if words.take("TO") else (),
            using=_condition(text, words) if words.take("USING") else None,
            check=_condition(text, words) if words.take("WITH", "CHECK") else None,
        )
    words.finish()
    return parsed


def parse_switch(text: str) -> SecuritySwitch:
    """Parse an ALTER with ROW LEVEL SECURITY or the options of a view."""
    words = Words(text, _SWITCH_USAGE)
    words.expect("ALTER")
    kind = "MATERIALIZED VIEW" if words.take("MATERIALIZED", "VIEW") else _one_of(words, "TABLE", "VIEW")
    if_exists = words.take("IF", "EXISTS")
    words.take("ONLY")
    table, fields = words.qualified_name(), dict[str, bool]()
    while not fields or words.take(","):
        if verb := words.take_one("SET", "RESET"):
            fields |= {field: is_on and verb == "SET" for field, is_on in _view_options(words).items()}
        elif switch := next(
            (switch for keywords, switch in _SWITCHES.items() if words.take(*keywords)), None
        ):
            words.expect("ROW", "LEVEL", "SECURITY")
            fields.update([switch])
        else:
            raise words.error()
    words.finish()
    return SecuritySwitch(kind, table, if_exists, fields)


def extract_view_options(text: str) -> tuple[str, str] | None:
    """Return a CREATE VIEW without its WITH (…), and that parenthesized list; or None if it has no options."""
    words, reader = Words(text, f"CREATE VIEW name WITH {_OPTIONS_USAGE} AS query"), Reader(text)
    if (at := reader.find(0, "WITH", "AS")) is None or reader.word(at) != "WITH":
        return None
    words.index = at + 1
    _view_options(words)
    keyword, end = words.lexemes[at], words.lexemes[words.index - 1].end
    return blanked(text, [(keyword.start, end)]), text[keyword.end : end]


def without_secure(text: str) -> str | None:
    """Return a CREATE SECURE VIEW as a CREATE VIEW, or None for any other CREATE VIEW."""
    reader = Reader(text)
    modifiers = reader.lexemes[: reader.find(0, "VIEW") or 0]
    spans = [(lexeme.start, lexeme.end) for lexeme in modifiers if lexeme.upper == "SECURE"]
    return blanked(text, spans[:1]) if spans else None


def _view_options(words: Words) -> dict[str, bool]:
    """Consume `(option [= value], …)` and return the values by field. An omitted value is true."""
    fields: dict[str, bool] = {}
    words.expect("(")
    while not fields or words.take(","):
        field = VIEW_OPTIONS[_one_of(words, *VIEW_OPTIONS)]
        value = words.value().lower() if words.take("=") else "true"
        if value not in ("true", "on", "1", "false", "off", "0"):
            words.index -= 1
            raise words.error()
        fields[field] = value in ("true", "on", "1")
    words.expect(")")
    return fields


def _one_of(words: Words, *choices: str) -> str:
    """Consume and return the next keyword, or raise a syntax error if it is not one of `choices`."""
    if (found := words.take_one(*choices)) is None:
        raise words.error()
    return found


def _roles(words: Words) -> tuple[str, ...]:
    """Consume a policy's role list, and return lowercase names or the markers for CURRENT_USER and SESSION_USER."""
    roles: list[str] = []
    while not roles or words.take(","):
        keyword = words.take_one(*_KEYWORD_ROLES)
        roles.append(_KEYWORD_ROLES[keyword] if keyword else words.name().lower())
    return tuple(roles)


def _condition(text: str, words: Words) -> Piece:
    """Consume a parenthesized USING or WITH CHECK condition, and return its text and offset."""
    words.expect("(")
    closing = matching_parenthesis(words.lexemes, words.index - 1)
    if closing is None or closing == words.index:
        raise words.error()
    start, end = words.lexemes[words.index].start, words.lexemes[closing - 1].end
    words.index = closing + 1
    return Piece(text[start:end], start)
