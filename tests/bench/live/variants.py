"""A variant changes one thing about duckraft's table or its readers. Peers always run the plain workload."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from .databases import Client
from .panels import ONE_TENANT, OTHER_TENANTS
from .servers import SCHEMA

_ROLES = {ONE_TENANT: f"{SCHEMA}_tenant", OTHER_TENANTS: f"{SCHEMA}_analyst"}
"""Each filter has a role whose policy replaces it, so that a query reads the same rows as without policies."""

ROLLUP = (
    "CREATE INCREMENTAL MATERIALIZED VIEW daily AS SELECT tenant, date_trunc('day', created) d, status,"
    " count(*) n, sum(amount) total FROM orders GROUP BY 1, 2, 3"
)


def _add_rollup(database, undo: ExitStack) -> None:
    database.run(ROLLUP)
    undo.callback(database.run, "DROP MATERIALIZED VIEW daily")


def _add_policies(database, undo: ExitStack) -> None:
    def change(sql, inverse):
        database.run(sql)
        undo.callback(database.run, inverse)

    for condition, role in _ROLES.items():
        using = condition % "current_setting('app.tenant')::INTEGER"
        change(f"CREATE ROLE {role}", f"DROP ROLE {role}")
        change(f"GRANT SELECT ON orders TO {role}", f"REVOKE SELECT ON orders FROM {role}")
        change(f"CREATE POLICY {role} ON orders TO {role} USING ({using})", f"DROP POLICY {role} ON orders")
    change("ALTER TABLE orders ENABLE ROW LEVEL SECURITY", "ALTER TABLE orders DISABLE ROW LEVEL SECURITY")


def _under_policy(client: Client) -> Client:
    """Return a client that sets the tenant, and then sends the query without its filter."""
    role = None

    def run(sql, parameters):
        nonlocal role
        condition = ONE_TENANT if ONE_TENANT in sql else OTHER_TENANTS
        if role != _ROLES[condition]:
            role = _ROLES[condition]
            client(f"SET ROLE {role}")
        client(f"SET app.tenant = {parameters[0] if parameters else 0}")  # Tenant 0 has no orders.
        return client(sql.replace(f"{condition} AND ", "").replace(f"WHERE {condition} ", ""), ())

    return run


def _unprepared(client: Client) -> Client:
    """Return a client that writes the tenant into the text of each query."""
    return lambda sql, parameters: client(sql % parameters)


@dataclass(frozen=True)
class Variant:
    """`add` creates objects beside the loaded table, and `reader` wraps the client of each dashboard."""

    has_uuid: bool = False
    add: Callable[..., None] | None = None
    reader: Callable[[Client], Client] = lambda client: client

    @contextmanager
    def applied(self, database) -> Iterator[None]:
        """Keep the variant's objects in a database during the block."""
        with ExitStack() as undo:
            if self.add:
                self.add(database, undo)
                database.settle()
            yield


VARIANTS = {
    "plain": Variant(),
    "rollup": Variant(add=_add_rollup),
    "uuid": Variant(has_uuid=True),
    "policy": Variant(add=_add_policies, reader=_under_policy),
    "unprepared": Variant(reader=_unprepared),
}
