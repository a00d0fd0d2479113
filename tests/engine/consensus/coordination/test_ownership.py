"""A store's keys belong to one cluster."""

from __future__ import annotations

import pytest

from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.consensus.coordination.ownership import claim, owner
from duckraft.engine.errors import ProgrammingError


def test_only_the_founder_can_claim_a_store_again() -> None:
    with LocalStore() as store:
        assert owner(store) is None
        cluster = claim(store, "one")
        assert claim(store, "one") == owner(store) == cluster
        with pytest.raises(ProgrammingError) as caught:
            claim(store, "two")
        assert caught.value.sqlstate == "22023"
