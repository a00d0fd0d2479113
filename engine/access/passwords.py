"""Passwords are replaced with verifiers in statements that are sent over the network."""

from __future__ import annotations

from ..parser.lexer import Kind, significant
from ..types import quote_string
from .verifiers import Verifier


def with_verifiers(sql: str) -> str:
    """Return a role statement with each plaintext password replaced by its verifier."""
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
