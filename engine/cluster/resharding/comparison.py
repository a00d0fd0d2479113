"""Differences between tables and their shadows are found by comparing per-bucket digests.

Each site computes the digests of its own rows (`site/routes.py`), and `protocol/rules.py` repairs the differences.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from ...adapter import duck
from ...adapter.input_stream import registered_stream
from ...wal.rows import deserialize_batches

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from .planner import Plan
    from .sites import Sites

_DIFFERING = """
    SELECT bucket, (system.main.sum(rows) + system.main.abs(system.main.sum(side * rows))) // 2
    FROM digests GROUP BY bucket
    HAVING system.main.sum(side * rows) <> 0 OR system.main.sum(side * digest::HUGEINT) % 18446744073709551616 <> 0
"""
"""This query returns the buckets whose two sides differ, each with the row count of its larger side."""


def differing_buckets(sites: Sites, plan: Plan, scope: tuple[Any, ...], bits: int) -> dict[int, int]:
    """Compare tables with their resharded copies by checksums; return each differing hash bucket's row count.

    This performs `steps.Compare`; `scope` is serialized. Raises errors.Error.
    """

    def digests(asked: Sequence[str], *, of_shadows: bool) -> list[bytes]:
        return [stream for site in asked for stream in sites.ask(site, "digests", scope, bits, of_shadows)]

    source_digests, targets = digests(plan.move.sources, of_shadows=False), plan.targets
    is_copied = plan.target.tables[0].is_reference
    found: dict[int, int] = {}
    for together in [(site,) for site in targets] if is_copied else [targets]:
        found |= _buckets(sites.context.gateway, source_digests, digests(together, of_shadows=True))
    return found


def _buckets(
    gateway: Gateway, source_digests: Sequence[bytes], shadow_digests: Sequence[bytes]
) -> dict[int, int]:
    """Compare the digests of sources and shadows, and map each differing bucket to its larger row count."""
    import pyarrow as pa

    batches = [
        batch.append_column("side", pa.repeat(side, batch.num_rows))
        for side, streams in ((1, source_digests), (-1, shadow_digests))
        for stream in streams
        for batch in deserialize_batches(stream)
    ]
    if not batches:
        return {}
    with (
        gateway.internal_connection() as connection,
        registered_stream(connection, "digests", batches[0].schema, batches),
    ):
        return dict(duck.rows(connection, _DIFFERING))
