"""A node's command-line options match its configuration keys."""

from __future__ import annotations

import click
import pytest

from duckraft.shell.cluster.settings import SETTINGS, options


def test_every_setting_has_an_option_whose_help_shows_its_default() -> None:
    helped = {option.name: option.help or "" for option in options()}
    assert helped.keys() == SETTINGS.keys()
    assert helped["listen"].endswith("[default: 127.0.0.1:5434]")
    assert helped["drain_timeout"].endswith("[default: 30]")
    assert helped["data"].endswith("[required]")
    assert not any("None" in text for text in helped.values())


@pytest.mark.parametrize(
    ("name", "value", "refused"),
    [
        ("name", "n 1", "invalid name"),
        ("name", "../n1", "invalid name"),
        ("listen", "nowhere", 'invalid address "nowhere"'),
        ("listen", "unix:socket", "expected HOST:PORT"),
        ("join", "127.0.0.1:1,nowhere", 'invalid address "nowhere"'),
        ("etcd", "http://a:1,a:2", 'invalid etcd endpoint "a:2"'),
        ("lines", "127.0.0.1:70000", "invalid address"),
        ("threads", "0", "not in the range"),
        ("drain_timeout", "-1", "not in the range"),
    ],
)
def test_a_value_that_does_not_fit_is_refused(name: str, value: str, refused: str) -> None:
    with pytest.raises(click.BadParameter, match=refused):
        SETTINGS[name].kind.converter.convert(value, None, None)


def test_addresses_are_normalized() -> None:
    assert SETTINGS["listen"].kind.converter.convert(":5434", None, None) == "127.0.0.1:5434"
    assert SETTINGS["lines"].kind.converter.convert("unix:/run/x", None, None) == "unix:/run/x"
    assert SETTINGS["join"].kind.converter.convert("a:1, b:2", None, None) == "a:1,b:2"
