"""Data that sessions derive from a database's catalog is cached until the catalog changes.

Everything here can be computed again at any time. No cache needs a rule of validity of its own: after DDL or a change
of privileges, which both raise the catalog's version, every session sees only empty ones.

What depends on a statement is kept under its *shape*, which is its text without literals (`parser/fingerprint.py`). One
bounded cache has all shapes, and each layer keeps its findings there as a `ShapePart`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any

from ..cache import BoundedCache
from ..catalog.objects import Table
from ..parser.fingerprint import fingerprint
from ..parser.text_cache import MAX_CACHED_LENGTH
from .gateway import Gateway

SHAPES_MAX = 2048


def per_catalog_version[T](compute: Callable[[Gateway], T]) -> Callable[[Gateway], T]:
    """Memoize a function of a database until the version of its catalog changes. Threads may compute it twice."""

    @wraps(compute)
    def memoized(gateway: Gateway) -> T:
        known: tuple[object, T] | None = gateway.derived.get(compute)
        version = gateway.catalogs.current.version
        if known is None or known[0] != version:
            known = gateway.derived[compute] = version, compute(gateway)
        return known[1]

    return memoized


def while_unchanged[T](
    basis: Callable[[Gateway], object],
) -> Callable[[Callable[[Gateway], T]], Callable[[Gateway], T]]:
    """Memoize a function of a database for as long as `basis` returns the very same object.

    This is for what changes without a new version, such as the definitions during DDL, or outlasts most versions.
    """

    def decorate(compute: Callable[[Gateway], T]) -> Callable[[Gateway], T]:
        @wraps(compute)
        def memoized(gateway: Gateway) -> T:
            known: tuple[object, T] | None = gateway.derived.get(compute)
            current = basis(gateway)
            if known is None or known[0] is not current:
                known = gateway.derived[compute] = current, compute(gateway)
            return known[1]

        return memoized

    return decorate


def per_table[T](
    memoize: Callable[[Callable[[Gateway], Any]], Callable[[Gateway], Any]],
) -> Callable[[Callable[[Gateway, Table], T]], Callable[[Gateway, Table], T]]:
    """Memoize a function of a table for as long as `memoize`, one of the two above, keeps a value.

    A caller may have resolved its table before DDL. The versions of a table are therefore kept apart, or all later
    callers would get what was derived from the old one.
    """

    def decorate(compute: Callable[[Gateway, Table], T]) -> Callable[[Gateway, Table], T]:
        cache: Callable[[Gateway], dict[tuple[tuple[str, str], int], T]] = memoize(lambda _gateway: {})

        @wraps(compute)
        def memoized(gateway: Gateway, table: Table) -> T:
            known, version = cache(gateway), (table.key, table.version)
            return known[version] if version in known else known.setdefault(version, compute(gateway, table))

        return memoized

    return decorate


@per_catalog_version
def _shapes(_gateway: Gateway) -> BoundedCache[str, dict[object, Any]]:
    """Return the parts that are known of each shape."""
    return BoundedCache(SHAPES_MAX)


class ShapePart[T]:
    """A `ShapePart` is one kind of finding about all statements of a shape, such as their route. It is thread-safe."""

    def find(self, gateway: Gateway, sql: str) -> tuple[T, Sequence[str]] | None:
        """Return what is known of a statement's shape, and the statement's literals, or else None."""
        shape, literals = fingerprint(sql) or (sql, ())
        parts = _shapes(gateway).get(shape)
        return None if parts is None or self not in parts else (parts[self], literals)

    def keep(self, gateway: Gateway, sql: str, part: T, catalog_version: int) -> None:
        """Record a finding about a statement's shape, unless the catalog has changed since it was made.

        A text that has no shape stands for itself.
        """
        shapes, (shape, _) = _shapes(gateway), fingerprint(sql) or (sql, ())
        if gateway.catalog.version == catalog_version and len(shape) <= MAX_CACHED_LENGTH:
            if (parts := shapes.get(shape)) is None:
                parts = shapes[shape] = {}
            parts[self] = part

    def cached(self, gateway: Gateway, sql: str, compute: Callable[[], T]) -> T:
        """Return what is known of a statement's shape, after computing it if necessary."""
        if (found := self.find(gateway, sql)) is not None:
            return found[0]
        version = gateway.catalog.version
        self.keep(gateway, sql, part := compute(), version)
        return part
