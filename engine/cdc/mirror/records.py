"""Subscriptions are read and updated in the current catalog. All functions raise errors.Error."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from ...catalog.subscriptions import MirroredTable, SourceTable, Subscription, need_newest_format
from ...errors import ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.schema.table_format import check_upgraded


def find(gateway: Gateway, name: str) -> Subscription:
    """Return the catalog's subscription of this name. Raises ProgrammingError (42704)."""
    for subscription in gateway.catalog.subscriptions:
        if subscription.name == name:
            return subscription
    raise ProgrammingError(
        f'subscription "{name}" does not exist', sqlstate="42704", hint="SHOW SUBSCRIPTIONS lists them."
    )


def update(gateway: Gateway, name: str, changed: Callable[[Subscription], Subscription]) -> None:
    """Apply a function to the named subscription, and save the result in the catalog."""
    with gateway.write_lock:
        _publish(gateway, name, changed(find(gateway, name)))


def put_table(gateway: Gateway, name: str, table: MirroredTable) -> None:
    """Save a mirrored table's record in its subscription in the catalog, keeping the stored notices."""

    def changed(subscription: Subscription) -> Subscription:
        known = subscription.table(table.key) if table.key in subscription.keys else table
        return subscription.with_table(replace(table, notices=known.notices))

    update(gateway, name, changed)


def add_notice(gateway: Gateway, name: str, source: SourceTable, text: str) -> None:
    """Save a notice in a mirrored table's catalog record that type conversion has altered some values."""

    def with_notice(table: MirroredTable) -> MirroredTable:
        is_target = table.source.oid == source.oid or (table.source.schema, table.name) == (
            source.schema,
            source.name,
        )
        return (
            replace(table, notices=(*table.notices, text))
            if is_target and text not in table.notices
            else table
        )

    update(
        gateway,
        name,
        lambda subscription: replace(subscription, tables=tuple(map(with_notice, subscription.tables))),
    )


def put(gateway: Gateway, name: str, subscription: Subscription | None) -> None:
    """Add or replace a subscription, or remove it if `subscription` is None."""
    with gateway.write_lock:
        _publish(gateway, name, subscription)


def _publish(gateway: Gateway, name: str, subscription: Subscription | None) -> None:
    """Publish a catalog with this subscription, or without it for None, if that changes anything.

    The caller holds the write lock.
    """
    catalog = gateway.catalog
    by_name = {subscription.name: subscription for subscription in catalog.subscriptions} | {
        name: subscription
    }
    changed = replace(
        catalog,
        subscriptions=tuple(
            subscription for _, subscription in sorted(by_name.items()) if subscription is not None
        ),
    )
    if changed.subscriptions != catalog.subscriptions:
        if need_newest_format(changed.subscriptions) and not need_newest_format(catalog.subscriptions):
            check_upgraded(gateway, "copy", "mirrored tables")
        gateway.catalogs.publish(changed)
