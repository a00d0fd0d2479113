"""A catalog that another node has made takes the place of this node's: what sessions see here follows it.

Promises: after `follow` the gateway has the tables, views, macros, types, schemas, sequences and comments of the new
catalog, and no others. Sequences of a replica are never drawn from.
Leaves to others: what the shards hold, which comes by the same log (`replay.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from ..catalog.model import Catalog
from ..catalog.uncommitted import redefined
from ..commands.ddl.objects import is_named_in_logs
from ..errors import Error
from ..gateway.gateway import Gateway
from ..gateway.showing import hide_gone, make_schemas, show_change


def follow(gateway: Gateway, after: Catalog, save: Callable[[], None], *, is_shown: bool) -> None:
    """Save a catalog and put it in force. is_shown: whether sessions see anything yet. Raises errors.Error."""
    with gateway.write_lock:
        before = gateway.catalog
        gateway.shard_files.follow(after)
        _finish_logs(gateway, before, after)
        save()
        # Once for the statements that run meanwhile, and once for the snapshots that are taken meanwhile.
        if changed := redefined(before, after):
            gateway.transactions.note_ddl(changed)
        gateway.catalogs.adopt(after)
        new = [each for each in after.definitions if each not in before.definitions]
        for each in new:
            gateway.sequences.note_definition(each.sql)
        if is_shown:
            show_change(gateway, before)
        else:
            # What is replayed on the shards may name types, and call macros.
            hide_gone(gateway, before, replace(before, definitions=after.definitions))
            make_schemas(gateway, after)
            gateway.views.await_definitions(each for each in new if each.kind in ("TYPE", "MACRO"))
        if changed:
            gateway.transactions.note_ddl(changed)


def _finish_logs(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    """Bring into the shards' files what could not be run again once these definitions are gone.

    Where a reader is in the way of that, a crash may make this node take the files of another one.
    """
    if any(is_named_in_logs(each) for each in before.definitions if each not in after.definitions):
        for store in list(gateway.transactions.stores.values()):
            with suppress(Error):
                store.checkpoint()


def hide_callable(gateway: Gateway) -> None:
    """Take away what `show_all` makes first, so that it can begin anew: sequences, and macros that draw from them."""
    catalog = gateway.catalog
    left = tuple(each for each in catalog.definitions if not each.kind.startswith("MACRO"))
    hide_gone(gateway, catalog, replace(catalog, definitions=left, sequences=()))
    gateway.views.await_definitions(each for each in catalog.definitions if each.kind == "MACRO")
