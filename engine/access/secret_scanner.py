"""The secret scanner finds the parts of an SQL text that may be secrets.

Each word is classified by what precedes it, so a value is recognized even without quotes. If quotes or semicolons are
missing, it errs toward hiding too much: a value that ends in the middle of a word hides the text after it, and a
statement that begins inside another is analyzed separately. `allowlist.py` lists what is safe to show.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from enum import Enum, auto

from ..lazy import regex
from ..parser.lexer import Kind, Lexeme, matching_parenthesis
from . import allowlist, verbs

_Lexemes = list[Lexeme]
_Hidden = Iterator[int]
"""This yields the indexes of the lexemes to hide."""

_TEXTS = frozenset({Kind.STRING, Kind.QUOTED, Kind.UNFINISHED})
_JOINING = frozenset({"=", ":", ":=", "=>", "-"})
_JOINING_WORDS = frozenset({"TO", "IS"})
_OPENING = frozenset({"(", "[", "{"})
_ENDING = frozenset({"", ",", ")", "]", "}", ";", "::"})
"""These symbols may directly follow a value."""
_CONSTANTS = frozenset({"TRUE", "FALSE", "ON", "OFF", "DEFAULT", "NULL", "NONE"})

_CLAUSES = frozenset(allowlist.CLAUSES.upper().split("|"))
_SAFE_ALERT_KEYWORDS = allowlist.words(
    "FOR MESSAGE LIKE ILIKE IN AND OR NOT WHEN THEN ELSE BETWEEN DATE TIMESTAMP INTERVAL SELECT"
)

_CREDENTIALS = regex(
    r"""
      scram-sha-256\$ | (?:passw(?:or)?d|pwd)['"]?\s*[=:] | passw(?:or)?d\s+['"$]
    | ://[^\s/]*@ | ://[^\s?]*\?[^\s=]*=
    | \b(?:host(?:addr)?|dbname|user|port)\s*=\s*[^\s=]+\s+\w+\s*= | \bdbname\s*=
    | \bset\W+(?:global|cluster|session|local|variable|persist\w*)\W+\w+\W*(?:=|to\b)
    | (?:^|[;'"(]|--|/\*)\s*(?:set|attach|call|pragma|copy)\b.*['=$]
    | \b(?:alter\W+system|attach)\b.*['=$]
    | \b(?:create|alter)\W+(?:\w+\W+){0,3}(?:user|role|group|secret)\b.*['=$]
    """,
    re.IGNORECASE | re.VERBOSE | re.DOTALL,
)
"""This matches a verifier, a connection string or URL with credentials, or a statement that may contain a secret."""
_VALUE_IN_COMMENT = re.compile(r"""['"$=\d]|://""")
_PLAIN = re.compile(r"[^=@?#&(]*")


class _Next(Enum):
    """This is the next expected token: an option name, a safe value, role names or a secret."""

    OPTION = auto()
    SHOWN = auto()
    ROLES = auto()
    SECRET = auto()


def secret_token_indexes(text: str, lexemes: Sequence[Lexeme]) -> set[int]:
    """Return the indexes of the SQL tokens, including comments, that may hold passwords or keys."""
    significant = [index for index, lexeme in enumerate(lexemes) if lexeme.kind is not Kind.COMMENT]
    hidden: set[int] = set()
    guarded: set[int] = set()
    for start, end in _statement_bounds(text, [lexemes[index] for index in significant]):
        indexes = significant[start:end]
        statement = [lexemes[index] for index in indexes]
        finder, first = _choose_finder(statement)
        hidden.update(indexes[index] for index in finder(statement, first))
        if finder is not _secrets_in_data and indexes:
            guarded.update(range(indexes[0], indexes[-1] + 1))
    for index, lexeme in enumerate(lexemes):
        if lexeme.kind is Kind.COMMENT:
            sign = _VALUE_IN_COMMENT if index in guarded else _CREDENTIALS
            is_part = index - 1 in hidden and lexemes[index - 1].end == lexeme.start
            if is_part or sign.search(lexeme.text):
                hidden.add(index)
    return hidden


def _statement_bounds(text: str, lexemes: _Lexemes) -> Iterator[tuple[int, int]]:
    """Yield the start and end token index of each statement, even where a semicolon seems to be missing."""
    start = 0
    for index, lexeme in enumerate(lexemes):
        if lexeme.text == ";":
            yield start, index
            start = index + 1
        elif index > start and _starts_new_statement(text, lexemes, start, index):
            yield start, index
            start = index
    yield start, len(lexemes)


def _starts_new_statement(text: str, lexemes: _Lexemes, start: int, index: int) -> bool:
    """Return whether a statement that may contain a secret follows a data statement here, without a semicolon."""
    word = lexemes[index].upper
    before = lexemes[index - 1]
    continues = before.text in (",", "(") or before.upper == "SELECT"
    if not word or continues or lexemes[start].upper not in verbs.DATA_VERBS:
        return False
    is_first_of_line = "\n" in text[before.end : lexemes[index].start]
    if is_first_of_line and word not in _CLAUSES and word != "SET" and _is_followed_by_word(lexemes, index):
        return verbs.closest_verb(word) not in verbs.DATA_VERBS | {word} or word in verbs.SENSITIVE_VERBS
    if word not in ("SET", "ATTACH", "ALTER", "CREATE"):
        return False
    following = lexemes[index + 1 : index + 6]
    words = [lexeme.upper for lexeme in following]
    if word == "SET":
        if words[:1] and words[0] in verbs.SCOPES and words[1:2] != [""]:
            return True
        words_before = (lexeme.upper for lexeme in reversed(lexemes[start:index]))
        return next((word for word in words_before if word in ("SET", "UPDATE", "ALTER")), "SET") == "SET"
    if word == "ATTACH":
        return any(lexeme.kind is Kind.STRING for lexeme in following[:1])
    return next((found for found in words if found not in verbs.MODIFIERS), "") in verbs.OBJECTS


def _is_followed_by_word(lexemes: _Lexemes, index: int) -> bool:
    """Return whether a word is followed by another word or a string, as a verb would be."""
    following = lexemes[index + 1] if index + 1 < len(lexemes) else None
    return (
        following is not None and following.kind in (Kind.WORD, *_TEXTS) and following.upper not in _CLAUSES
    )


def _choose_finder(lexemes: _Lexemes) -> tuple[Callable[[_Lexemes, int], _Hidden], int]:
    """Return the function that finds a statement's secrets, and the index at which it should start."""
    index = _skip_prefix(lexemes)
    if index >= len(lexemes) or lexemes[0].text in ("\\", "."):
        return _secrets_in_data, 0  # A leading backslash or dot marks a shell command.
    words = [lexeme.upper for lexeme in lexemes[index : index + 3]]
    if words[:2] == ["PREPARE", "TRANSACTION"] or words[1:] == ["REPLICATION", "GROUP"]:
        return _secrets_in_data, index
    verb = verbs.closest_verb(lexemes[index].upper)
    index += verb != ""
    if verb in verbs.DATA_VERBS:
        return _secrets_in_data, index
    if verb in verbs.SETTING:
        return _secrets_in_setting, index
    if verb == "COPY":
        return _secrets_in_copy, index
    if verb in verbs.WITH_PATH:
        return _secrets_in_path, index
    return _choose_ddl_finder(lexemes, index) if verb in verbs.DDL_VERBS else (_secrets_in_options, index)


def _skip_prefix(lexemes: _Lexemes) -> int:
    """Return the index of the verb, skipping parentheses, EXPLAIN ANALYZE and PREPARE name AS."""
    index = 0
    words = [lexeme.upper for lexeme in lexemes[:8]]
    while index < len(lexemes) and lexemes[index].text == "(":
        index += 1
    if words[index : index + 1] == ["EXPLAIN"]:
        index += 1
        if lexemes[index : index + 1] and lexemes[index].text == "(":
            index = (matching_parenthesis(lexemes, index) or index) + 1
        while words[index : index + 1] and words[index] in ("ANALYZE", "ANALYSE", "VERBOSE", "ROUTE"):
            index += 1
    elif words[index : index + 1] == ["PREPARE"] and "AS" in words:
        index = words.index("AS") + 1
    return index


def _choose_ddl_finder(lexemes: _Lexemes, index: int) -> tuple[Callable[[_Lexemes, int], _Hidden], int]:
    """Return the function that finds the secrets of a CREATE or ALTER, and the token at which it starts.

    The object's name stays visible.
    """
    while index < len(lexemes) and lexemes[index].upper in verbs.MODIFIERS:
        index += 1
    if index >= len(lexemes):
        return _secrets_in_data, index
    object_type = lexemes[index].upper
    is_about_secrets = any(lexeme.upper in verbs.OBJECTS for lexeme in lexemes[index + 1 : index + 3])
    if verbs.is_data_object(object_type) and (object_type in verbs.DATA_OBJECTS or not is_about_secrets):
        return _secrets_in_data, index
    index += 1
    while index < len(lexemes) and lexemes[index].upper in verbs.MODIFIERS:
        index += 1
    if index < len(lexemes) and lexemes[index].kind in (Kind.WORD, Kind.QUOTED):
        word = lexemes[index].upper
        is_option = word in allowlist.FLAGS | allowlist.SAFE_OPTIONS | allowlist.SECRET or word == "SET"
        index += 0 if is_option else 1
    return (_secrets_in_alert if object_type == "ALERT" else _secrets_in_options), index


def _secrets_in_data(lexemes: _Lexemes, first: int) -> _Hidden:
    """Yield the indexes of the tokens to mask in a query or DML: only values that look like credentials."""
    end = first
    for index, lexeme in enumerate(lexemes):
        if index < end:
            continue
        opening = _opening_of_config(lexemes, index) if "CONF" in lexeme.upper else None
        if opening is not None:
            end = _end_of_group(lexemes, opening)
            name = (lexemes[opening + 1].string or "").lower() if opening + 1 < end else ""
            if name not in allowlist.SETTINGS:
                # The first argument is a name.
                yield from (at for at in range(opening + 2, end - 1) if lexemes[at].text != ",")
        elif lexeme.kind in _TEXTS:
            words = [before.upper for before in lexemes[max(0, index - 2) : index]]
            is_password = "PASSWORD" in words and lexeme.kind is not Kind.QUOTED
            if is_password or _CREDENTIALS.search(lexeme.text):
                yield index
                if _has_adjacent_text(lexemes, index):
                    yield from range(index + 1, len(lexemes))
                    return


def _opening_of_config(lexemes: _Lexemes, index: int) -> int | None:
    """Return the index of the bracket after set_config or encryption_config, or None if neither is at `index`."""
    following = [lexeme.text for lexeme in lexemes[index + 1 : index + 3]]
    if following[:1] == ["("] and "SET" in lexemes[index].upper:
        return index + 1
    return index + 2 if following[1:] == ["{"] and following[0] in _JOINING else None


def _secrets_in_alert(lexemes: _Lexemes, first: int) -> _Hidden:
    """Yield the indexes of the tokens to mask in CREATE or ALTER ALERT.

    A string after a word is shown only if that word is known to be safe.
    """
    yield from _secrets_in_data(lexemes, first)
    for index in range(first, len(lexemes)):
        before = lexemes[index - 1]
        if lexemes[index].kind in _TEXTS and before.upper and before.upper not in _SAFE_ALERT_KEYWORDS:
            yield from range(index, index + 1 if not _has_adjacent_text(lexemes, index) else len(lexemes))


def _secrets_in_setting(lexemes: _Lexemes, first: int) -> _Hidden:
    """Yield the token indexes of the value to mask in SET, PRAGMA or CALL.

    The value stays visible if the name is known to be safe, or it is a parameter or a keyword such as TRUE.
    """
    while first < len(lexemes) and lexemes[first].upper in verbs.SCOPES:
        first += 1
    value = first
    while value < len(lexemes) and (
        lexemes[value].kind in (Kind.WORD, Kind.QUOTED) or lexemes[value].text == "."
    ):
        if lexemes[value].upper == "TO":
            break
        value += 1
    is_joined = value < len(lexemes) and (lexemes[value].text in ("=", "(") or lexemes[value].upper == "TO")
    if not is_joined:
        value = first + 1  # The word after the name may be a value whose `=` is missing.
    name = lexemes[first].identifier.lower() if first < len(lexemes) else ""
    if first < len(lexemes) and lexemes[first].kind not in (Kind.WORD, Kind.QUOTED):
        value = first
    value += is_joined
    rest = lexemes[value:]
    is_call = is_joined and lexemes[value - 1].text == "("
    is_harmless = name in (allowlist.CALLS if is_call else allowlist.SETTINGS)
    if is_harmless and (is_call or all(lexeme.text != "=" for lexeme in rest)):
        yield from (value + at for at, lexeme in enumerate(rest) if _CREDENTIALS.search(lexeme.text))
        return
    if len(rest) == 1 and (rest[0].upper in _CONSTANTS or _is_parameter(rest[0])):
        return
    is_closed = is_call and rest[-1:] != [] and rest[-1].text == ")"
    yield from range(value, len(lexemes) - is_closed)


def _secrets_in_path(lexemes: _Lexemes, first: int) -> _Hidden:
    """Yield the indexes of the tokens to mask in ATTACH and the like: unsafe options, or a path with credentials."""
    while first < len(lexemes) and (
        lexemes[first].upper in verbs.MODIFIERS or lexemes[first].upper == "DATABASE"
    ):
        first += 1
    yield from _secrets_in_options(lexemes, first, _Next.SHOWN)


def _secrets_in_copy(lexemes: _Lexemes, first: int) -> _Hidden:
    """Yield the indexes of the tokens to mask as secrets in the query, path and options of COPY."""
    if [lexeme.upper for lexeme in lexemes[first : first + 2]] == ["FROM", "DATABASE"]:
        return  # This form contains only names.
    index = first
    while index < len(lexemes) and lexemes[index].upper not in ("FROM", "TO"):
        index = _end_of_group(lexemes, index) if lexemes[index].text == "(" else index + 1
    yield from _secrets_in_data(lexemes[:index], first)
    yield from _secrets_in_options(lexemes, index + 1, _Next.SHOWN)


def _secrets_in_options(lexemes: _Lexemes, first: int, expected: _Next = _Next.OPTION) -> _Hidden:
    """Yield the indexes of the tokens to mask in an option list: all but names and values known to be safe."""
    index = first
    while index < len(lexemes):
        lexeme, word = lexemes[index], lexemes[index].upper
        is_text = lexeme.kind in _TEXTS
        if expected is _Next.OPTION:
            if word == "SET":
                yield from _secrets_in_setting(lexemes, index + 1)
            if word == "WHERE":
                yield from _secrets_in_data(lexemes, index)
            if word in ("SET", "RESET", "WHERE"):
                return
            if lexeme.kind is Kind.SYMBOL and lexeme.text in _ENDING | _OPENING:
                index += 1
                continue
            if word and (found := _expected_after_option(lexemes, index)) is not None:
                expected = found
                index += 1
                continue
            if not is_text and not _is_parameter(lexeme):
                yield from range(index, len(lexemes))  # An unquoted value could end anywhere.
                return
            is_hidden = is_text
        elif lexeme.text in _JOINING or word in _JOINING_WORDS:
            index += 1
            continue
        elif lexeme.text in _OPENING:
            end = _end_of_group(lexemes, index)
            if expected is _Next.SECRET:
                yield from range(index, end)
            else:
                yield from (at for at in range(index, end) if not _looks_safe(lexemes[at]))
            index, expected = end, _Next.OPTION
            continue
        elif expected is _Next.SECRET:
            if not is_text and word != "NULL" and not _is_parameter(lexeme):
                yield from range(index, len(lexemes))
                return
            is_hidden = is_text
        else:
            is_hidden = not _looks_safe(lexeme)
        if is_hidden:
            yield index
        if _has_adjacent_text(lexemes, index):
            yield from range(index + 1, len(lexemes))
            return
        index += 1
        is_list = expected is _Next.ROLES and index < len(lexemes) and lexemes[index].text == ","
        index += is_list
        expected = expected if is_list else _Next.OPTION


def _expected_after_option(lexemes: _Lexemes, index: int) -> _Next | None:
    """Return what follows an option name in SQL being redacted: an option, a safe value, role names or a secret.

    An unknown option's value counts as a secret. None means that the word does not seem to be an option name.
    """
    word = lexemes[index].upper
    if word in allowlist.FLAGS:
        return _Next.OPTION
    if word in allowlist.SAFE_OPTIONS:
        return _Next.ROLES if word in ("ROLE", "ADMIN") else _Next.SHOWN
    following = lexemes[index + 1] if index + 1 < len(lexemes) else None
    has_value = following is not None and (
        (following.kind in _TEXTS and following.start > lexemes[index].end)
        or following.kind is Kind.PARAMETER
        or following.text in _JOINING
    )
    return _Next.SECRET if word in allowlist.SECRET or has_value else None


def _is_parameter(lexeme: Lexeme) -> bool:
    """Return whether a lexeme is a placeholder.

    `$name` does not count, since it may be a broken dollar-quoted string.
    """
    return lexeme.kind is Kind.PARAMETER and not lexeme.text[1:2].isalpha()


def _looks_safe(lexeme: Lexeme) -> bool:
    """Return whether a token may be shown: it has no sign of credentials, nor a quoted `=`, `@` or the like."""
    is_plain = lexeme.kind not in _TEXTS or _PLAIN.fullmatch(lexeme.text) is not None
    return is_plain and _CREDENTIALS.search(lexeme.text) is None


def _has_adjacent_text(lexemes: _Lexemes, index: int) -> bool:
    """Return whether more text follows a value without whitespace, which suggests a missing quote."""
    if index + 1 >= len(lexemes) or lexemes[index + 1].start > lexemes[index].end:
        return False
    return lexemes[index + 1].text not in _ENDING


def _end_of_group(lexemes: _Lexemes, opening: int) -> int:
    """Return the index after the bracket that closes the one at `opening`, or the end if it is unclosed."""
    depth = 0
    for index in range(opening, len(lexemes)):
        text = lexemes[index].text
        depth += (text in _OPENING) - (text in (")", "]", "}"))
        if depth <= 0:
            return index + 1
    return len(lexemes)
