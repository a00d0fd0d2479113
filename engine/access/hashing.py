"""Statements that travel with verifiers in the place of passwords."""

from __future__ import annotations

from ..parser.lexer import Kind, significant
from ..types import quote_string
from .verifiers import Verifier


def with_verifiers(sql: str) -> str:
    """The same statement about roles, which no longer tells a password to whoever reads it on its way."""
    pieces: list[str] = []
    position, before = 0, ""
    for lexeme in significant(sql):
        if before == "PASSWORD" and lexeme.kind is Kind.STRING and lexeme.text.startswith("'"):
            password = lexeme.value
            if password and Verifier.parse(password) is None:
                pieces += [sql[position : lexeme.start], quote_string(str(Verifier.of(password)))]
                position = lexeme.end
        before = lexeme.upper
    return "".join(pieces) + sql[position:]
