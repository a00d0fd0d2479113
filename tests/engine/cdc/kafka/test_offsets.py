"""A reader that was replaced, or whose position is outdated, commits nothing."""

import pytest

from duckraft.engine.cdc.ingest.state import create_table
from duckraft.engine.cdc.kafka import offsets


@pytest.mark.parametrize(
    "intervene",
    [
        lambda session, *_: offsets.claim(session, "s", [0]),
        lambda session, *_: offsets.fence(session, "s"),
        lambda session, *_: offsets.move(session, "s", {0: 0}),
        lambda session, old, new: offsets.advance(session, "s", old, new),
    ],
    ids=["claim", "fence", "move", "repetition"],
)
def test_an_outdated_position_cannot_advance(database, session, intervene):
    create_table(database.gateway, "offsets")
    old = offsets.claim(session, "s", [0])
    new = {0: old[0]._replace(next_offset=5)}
    intervene(session, old, new)
    with pytest.raises(offsets.FencedError):
        offsets.advance(session, "s", old, new)
