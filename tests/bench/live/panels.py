"""A mix is a set of dashboard queries, with a way to draw the tenant that they name."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from .orders import TENANTS

ONE_TENANT, OTHER_TENANTS = "tenant = %s", "tenant <> %s"
_OF_ONE = (
    "SELECT date_trunc('day', created) d, count(*), sum(amount) FROM orders"
    f" WHERE {ONE_TENANT} AND created >= '2026-03-01' GROUP BY 1 ORDER BY 1",
    f"SELECT product, count(*) c FROM orders WHERE {ONE_TENANT} AND created >= '2026-03-24' AND status = 'paid'"
    " GROUP BY 1 ORDER BY c DESC, product LIMIT 10",
    f"SELECT status, count(DISTINCT customer) FROM orders WHERE {ONE_TENANT} AND created >= '2026-03-01' GROUP BY 1",
    f"SELECT * FROM orders WHERE {ONE_TENANT} ORDER BY created DESC LIMIT 20",
)
_OF_ALL = (
    f"SELECT status, count(*), sum(amount) FROM orders WHERE {OTHER_TENANTS} AND created >= '2026-03-01' GROUP BY 1",
    f"SELECT tenant, sum(amount) s FROM orders WHERE {OTHER_TENANTS} AND created >= '2026-03-31'"
    " GROUP BY 1 ORDER BY s DESC LIMIT 10",
)
COUNT = "SELECT count(*) FROM orders"


@dataclass(frozen=True)
class Mix:
    """The queries have no parameter if there is no `tenant` to draw."""

    queries: tuple[str, ...]
    tenant: Callable[[Random], int] | None = None

    def draw(self, chance: Random) -> tuple[str, tuple]:
        """Return a query and its parameters."""
        return chance.choice(self.queries), (self.tenant(chance),) if self.tenant else ()


MIXES = {
    "any": Mix(_OF_ONE, lambda chance: chance.randint(1, TENANTS)),
    "busy": Mix(_OF_ONE, lambda chance: int((TENANTS + 1) ** chance.random())),
    "all": Mix(_OF_ALL, lambda chance: chance.randint(100, TENANTS)),
    "count": Mix((COUNT,)),
    "top": Mix(("SELECT * FROM orders ORDER BY amount DESC, id LIMIT 10",)),
}
