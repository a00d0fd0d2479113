"""A role without MONITOR or MANAGE USERS sees only the roles that concern it, so that tenants cannot list each other.

The names that a session may see are a locked setting. The system tables and PostgreSQL's catalog, whose rows all
sessions share, show roles through views that read this setting.
"""

from __future__ import annotations

from ..lazy import dataclass
from .principal import Principal
from .privileges import Privilege
from .roles import NO_USER, RELATION, Access

VISIBLE_ROLES = "pg.visible_roles"
"""This setting is a JSON array of names. A session without it sees all roles."""

_SETTING = f"nullif(system.main.getvariable('{VISIBLE_ROLES}'), '')"


def sees_all_roles(principal: Principal) -> bool:
    """Return whether a principal may list all roles."""
    return principal.may(Privilege.MONITOR) or principal.may(Privilege.MANAGE_USERS)


def visible_roles(access: Access, name: str) -> set[str]:
    """Return a role, the roles that it is a member of, and those named by the grants and policies of its objects."""
    own = access.effective_roles(name)
    owned = {target[1:] for target, owner in access.owners.items() if target[0] == RELATION and owner in own}
    return {NO_USER}.union(
        access.memberships(name),
        *(granted for target, granted in access.grants.items() if target[1:] in owned),
        *(
            policy.roles
            for table, security in access.row_security.items()
            if table[1:] in owned
            for policy in security.policies
        ),
    )


def is_visible_sql(name: str) -> str:
    """Return the SQL condition that the session may see the role whose name is the expression `name`."""
    return f"({_SETTING} IS NULL OR system.main.list_contains(CAST(CAST({_SETTING} AS JSON) AS VARCHAR[]), {name}))"


def only_visible_sql(items: str, name: str = "item") -> str:
    """Return SQL for a list without the items of hidden roles. `name` computes the role's name from `item`."""
    return f"system.main.list_filter({items}, lambda item: {is_visible_sql(name)})"


@dataclass(frozen=True, slots=True)
class RoleFilter:
    """A `RoleFilter` hides roles in a table, by a `condition` on its rows and a list of `replaced` columns."""

    condition: str = ""
    replaced: str = ""

    def query(self, table: str) -> str:
        """Return the query of a table's filtered rows. OFFSET keeps the reader's conditions from the hidden ones."""
        columns = f"* REPLACE ({self.replaced})" if self.replaced else "*"
        return f"SELECT {columns} FROM {table}" + (
            f" WHERE {self.condition} OFFSET 0" if self.condition else ""
        )


POLICY_FILTER = RoleFilter(
    f"roles = [] OR {only_visible_sql('roles')} <> []", f"{only_visible_sql('roles')} AS roles"
)
"""A policy that is only for hidden roles is hidden too, because its condition may identify them."""
