"""Tokens are parsed into their fields."""

from __future__ import annotations

import pytest

from duckraft.proxy.quack.tokens import Token, parse_token


@pytest.mark.parametrize(
    ("text", "token"),
    [
        ("ada:secret", Token("ada", "", "secret")),
        ("ada/shop:a:b/c", Token("ada", "shop", "a:b/c")),
        ("/shop:", Token("", "shop", "")),
        ("a/b/:secret", Token("a/b", "", "secret")),
        ("only/a password", Token()),
    ],
)
def test_a_token_is_parsed(text: str, token: Token) -> None:
    assert parse_token(text) == token
    assert "secret" not in repr(token)
