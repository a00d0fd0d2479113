"""Short secrets and duplicate node names or numbers are rejected."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity, PeerRegistry

from .nodes import identity


def test_a_secret_that_could_be_guessed_is_refused() -> None:
    with pytest.raises(ProgrammingError, match="6 bytes, but at least 16"):
        Credentials(b"secret")
    assert "sixteen" not in repr(Credentials(b"sixteen bytes, at least"))


def test_a_number_and_a_name_belong_to_one_directory() -> None:
    known = PeerRegistry(identity(1))
    known.admit(identity(2))
    known.admit(identity(2))
    known.admit(identity(0))
    for other in (
        NodeIdentity("c", 2, "n5", "d5"),
        NodeIdentity("c", 5, "n2", "d5"),
        NodeIdentity("c", 5, "n1", "d5"),
        NodeIdentity("", 0, "n2", "d5"),
    ):
        with pytest.raises(OperationalError, match="belongs to another node") as raised:
            known.admit(other)
        assert raised.value.sqlstate == "42710"
    known.forget(2)
    known.admit(identity(2))  # It asks why nobody speaks to it any more.
    known.admit(NodeIdentity("c", 5, "n2", "d5"))
