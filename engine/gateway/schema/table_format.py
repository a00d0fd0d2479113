"""Decides whether new tables get bare shards, or DuckDB's keys and indexes as in earlier releases.

A node of an earlier release can neither read catalog format 15 nor enforce its keys. So a cluster, and each replication
group, creates legacy tables until all its nodes have reported that format.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from ...catalog.model import Catalog
from ...catalog.store import FORMAT_WITH_BARE_SHARDS, FORMAT_WITH_CASE_VARIANTS
from ...catalog.stored_keys import has_case_variants
from ...errors import OperationalError
from ..gateway import Gateway


def track_formats(gateway: Gateway, reported: Callable[[], Mapping[str, int | None]]) -> None:
    """Have a database ask `reported` for the formats of the other nodes, and refuse what they could not read."""
    gateway.node_formats = reported
    gateway.catalogs.check = partial(_check_case_variants, gateway)


def outdated_nodes(gateway: Gateway, needed: int = FORMAT_WITH_BARE_SHARDS) -> list[str]:
    """Return the names of the nodes whose release may be too old to read the catalog format `needed`."""
    formats = gateway.node_formats()
    # Such a table proves that all nodes have reached its format, including those that are down now.
    if None in formats.values() and any(table.has_bare_shards for table in gateway.catalog.tables.values()):
        formats = {
            node: FORMAT_WITH_BARE_SHARDS if known is None else known for node, known in formats.items()
        }
    return sorted(node for node, known in formats.items() if (known or 0) < needed)


def allows_bare_shards(gateway: Gateway) -> bool:
    """Return whether every node with a copy of this database can enforce keys without DuckDB's indexes."""
    return not outdated_nodes(gateway)


def check_upgraded(
    gateway: Gateway, verb: str = "rewrite", objects: str = "tables", needed: int = FORMAT_WITH_BARE_SHARDS
) -> None:
    """Raise OperationalError (55000) if a node may lack the format `needed`. `verb` and `objects` name the action."""
    if nodes := outdated_nodes(gateway, needed):
        raise OperationalError(
            f"cannot {verb} {objects} until all nodes are upgraded",
            sqlstate="55000",
            detail=f"These nodes run an earlier version or have not reported theirs: {', '.join(nodes)}.",
            hint="Upgrade and start these nodes, or remove them from the cluster.",
        )


def _check_case_variants(gateway: Gateway, catalog: Catalog) -> None:
    """Refuse a catalog's first pair of names such as `Ö` and `ö` while a node could not read it."""
    if has_case_variants(catalog) and not has_case_variants(gateway.catalog):
        check_upgraded(gateway, "use", "names that differ only in case", FORMAT_WITH_CASE_VARIANTS)
