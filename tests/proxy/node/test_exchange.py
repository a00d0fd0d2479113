"""Offered rows are fetched over one connection for as long as it is usable."""

from __future__ import annotations

import socket
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pyarrow as pa
import pytest

from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.results.shuffle_output import ShuffleOutput
from duckraft.engine.gateway.services.groups import Offer
from duckraft.proxy.node.exchange import Exchange
from duckraft.proxy.node.links import requests
from tests.proxy.node.links.nodes import connected_nodes


def test_a_connection_is_reused_unless_it_was_closed_or_has_unread_rows(tmp_path: Path) -> None:
    with (
        connected_nodes() as (here, there),
        closing(Exchange(here)) as taker,
        closing(Exchange(there)) as giver,
        patch.object(requests, "respond", wraps=requests.respond) as accepted,
    ):
        batch, rows = pa.record_batch({"n": [0, 1]}), ShuffleOutput(tmp_path)
        rows.fill(batch.schema, [(part, batch.slice(part, 1)) for part in (0, 1)])
        giver.offer("rows", rows)
        offers = [Offer(here.states()[0].address, "rows")]

        def fetch(part: int) -> list[int]:
            return taker.fetch(offers, part).read_all()["n"].to_pylist()

        assert (fetch(0), fetch(1), fetch(2), accepted.call_count) == ([0], [1], [], 1)
        accepted.call_args.args[0].shutdown(socket.SHUT_RDWR)  # As after the idle timeout.
        assert (fetch(1), accepted.call_count) == ([1], 2)
        taker.fetch(offers, 0).close()
        assert (fetch(1), accepted.call_count) == ([1], 3)
        giver.withdraw("rows")
        with pytest.raises(OperationalError, match="no longer available"):
            fetch(0)
