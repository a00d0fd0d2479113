"""Subscriptions in the catalog in force. All functions raise errors.Error."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from ...catalog.subscriptions import Subscription
from ...errors import ProgrammingError
from ...gateway.gateway import Gateway


def find(gateway: Gateway, name: str) -> Subscription:
    """The one of this name."""
    for subscription in gateway.catalog.subscriptions:
        if subscription.name == name:
            return subscription
    raise ProgrammingError(
        f'subscription "{name}" does not exist', sqlstate="42704", hint="SHOW SUBSCRIPTIONS lists them."
    )


def update(gateway: Gateway, name: str, changed: Callable[[Subscription], Subscription]) -> None:
    """Change one."""
    with gateway.write_lock:
        _publish(gateway, name, changed(find(gateway, name)))


def put(gateway: Gateway, name: str, subscription: Subscription | None) -> None:
    """Add one, or with None remove it."""
    with gateway.write_lock:
        _publish(gateway, name, subscription)


def _publish(gateway: Gateway, name: str, subscription: Subscription | None) -> None:
    catalog = gateway.catalog
    by_name = {one.name: one for one in catalog.subscriptions} | {name: subscription}
    changed = replace(
        catalog, subscriptions=tuple(one for _, one in sorted(by_name.items()) if one is not None)
    )
    if changed.subscriptions != catalog.subscriptions:
        gateway.catalogs.publish(changed)
