"""The sequence calls `nextval('name')` and `setval('name', …)` are located and rewritten.

Sequences belong to the gateway, so a shard cannot use them. On shards, a default that calls `nextval` or `currval` is
stored as a placeholder call that fails and names the sequence: `mask_nextval` writes it, and `unmask_nextval` restores
it. A replication group would mistake that placeholder for one of its own sequences, so it gets a different one
(`mask_group_nextval`, `unmask_group_nextval`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from itertools import pairwise

from ..types import fold, quote_identifier, quote_string
from .lexer import significant
from .names import name_at

_SEQUENCE_CALL = re.compile(r"\b(?:next|set)val\b", re.IGNORECASE)
_MASKED = ("nextval", "currval")
_REASON = "only the gateway can draw from it"
_REASON_IN_GROUPS = "a group of nodes cannot draw from it"
_SHARD_PLACEHOLDER, _GROUP_PLACEHOLDER = (
    re.compile(
        rf"(?:\"?system\"?\.\"?main\"?\.)?\"?error\"?\('(nextval|currval)\(((?:[^']|'')*)\): {reason}'\)"
    )
    for reason in (_REASON, _REASON_IN_GROUPS)
)


def may_advance_sequence(text: str) -> bool:
    """Return whether a text may advance a sequence. False positives are possible."""
    return _SEQUENCE_CALL.search(text) is not None


def may_use_sequence(text: str) -> bool:
    """Return whether a text may advance a sequence or read its value. False positives are possible."""
    return may_advance_sequence(text) or "currval" in text.lower()


def texts_advancing_sequences(text: str, macros: Mapping[str, str]) -> list[str]:
    """Return the texts that call `nextval` or `setval`, among `text` and the macros it calls transitively."""
    texts, found = [text], []
    for body in texts:  # The list grows during the loop.
        called = {fold(name.identifier) for name, then in pairwise(significant(body)) if then.text == "("}
        texts += [macros[name] for name in called & macros.keys() if macros[name] not in texts]
        found += [body] if called & {"nextval", "setval"} else []
    return found


def sequence_names(text: str, function: str = "nextval") -> list[tuple[str, ...]]:
    """Return the sequence names that a text passes to `function` as literals."""
    names: list[tuple[str, ...]] = []
    for _, _, literal in _calls(text, function):
        found = name_at(significant(_unquoted(literal)), 0)
        if found is not None:
            names.append(found[0])
    return names


def rename_sequences(text: str, new_name: Callable[[tuple[str, ...]], tuple[str, ...] | None]) -> str:
    """Rename the sequences in `nextval` calls. `new_name` returns the new name, or None to keep the old one."""
    for start, end, literal in reversed(_calls(text)):
        found = name_at(significant(_unquoted(literal)), 0)
        if found is not None and (name := new_name(found[0])) is not None:
            text = f"{text[:start]}nextval({quote_string('.'.join(map(quote_identifier, name)))}){text[end:]}"
    return text


def mask_nextval(text: str) -> str:
    """Replace each `nextval('name')` in SQL with an `error()` call that names it, since shards have no sequences."""
    return _with_placeholders(text, _REASON)


def mask_group_nextval(text: str) -> str:
    """Replace each `nextval('name')` in SQL for a replication group with an `error()` call that names the sequence."""
    return _with_placeholders(text, _REASON_IN_GROUPS)


def unmask_group_nextval(text: str) -> str:
    """Turn the `error()` placeholders in DDL from a replication group back into `nextval('name')` calls."""
    return _GROUP_PLACEHOLDER.sub(r"\1('\2')", text)


def _with_placeholders(text: str, reason: str) -> str:
    """Replace each `nextval('name')` with an `error()` call whose message has the sequence's name and `reason`."""
    pieces: list[str] = []
    end = 0
    for (start, call_end, literal), function in sorted(
        (call, name) for name in _MASKED for call in _calls(text, name)
    ):
        message = quote_string(f"{function}({_unquoted(literal)}): {reason}")
        pieces += [text[end:start], f"system.main.error({message})"]
        end = call_end
    return "".join([*pieces, text[end:]])


def unmask_nextval(default: str) -> str:
    """Turn the `error()` placeholders in a column default from a shard back into `nextval('name')` calls."""
    return _SHARD_PLACEHOLDER.sub(r"\1('\2')", default)


def unmask_nextval_sql(column: str) -> str:
    """Return an SQL expression that turns the shards' placeholders in a text column back into `nextval` calls."""
    return f"system.main.regexp_replace({column}, {quote_string(_SHARD_PLACEHOLDER.pattern)}, '\\1(''\\2'')', 'g')"


def _calls(text: str, function: str = "nextval") -> list[tuple[int, int, str]]:
    """Return (start, end, literal) for each `nextval('…')`, or for each prefix `setval('…',`."""
    lexemes = significant(text)
    calls: list[tuple[int, int, str]] = []
    for index, lexeme in enumerate(lexemes[:-3]):
        opening, literal, closing = lexemes[index + 1 : index + 4]
        if (
            fold(lexeme.identifier) == function
            and opening.text == "("
            and literal.text.startswith("'")
            and closing.text == ("," if function == "setval" else ")")
        ):
            calls.append((lexeme.start, closing.end, literal.text))
    return calls


def _unquoted(literal: str) -> str:
    """Return the value of a single-quoted SQL string literal."""
    return literal[1:-1].replace("''", "'")
