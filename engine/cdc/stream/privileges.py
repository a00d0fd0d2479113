"""A subscriber must be allowed to read its tables both now and at the positions that it receives.

It therefore never gets rows that it could not have read, or the history of another table of the same name. Roles and
memberships are always the current ones.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...access.privileges import TablePrivilege
from ...access.roles import RELATION, Access
from ...catalog.model import Catalog, Key
from ...errors import NotSupportedError, ProgrammingError
from ...executor.privileges.refusals import denied_on
from ...gateway.gateway import Gateway
from ...gateway.services.sessions import Client
from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class Subscriber:
    """This is a client with its subscribed tables. Its methods raise errors.Error if access is denied."""

    gateway: Gateway
    client: Client
    keys: Sequence[Key]

    def check(self, then: Catalog | None = None) -> None:
        """Raise errors.Error unless the client may now SELECT all rows of every subscribed table.

        Dropped tables are checked in `then`, the catalog at the read position.
        """
        if (role := self._role()) is None:
            return
        for key in self.keys:
            if self.gateway.catalog.listed_table(*key) is None:
                if then is not None and then.listed_table(*key) is not None:
                    self._check_in(role, key, then)
            elif not self.gateway.access.rules.has_table_privilege(
                role, (RELATION, *key), TablePrivilege.SELECT
            ):
                raise denied_on(key, TablePrivilege.SELECT)
            _check_sees_all_rows(self.gateway.access.rules, role, key)

    def check_past(self, past_catalog: Catalog) -> None:
        """Raise errors.Error unless a past catalog let the client SELECT all rows of every subscribed table.

        Its state before any uncommitted DDL is preferred.
        """
        if (role := self._role()) is None:
            return
        settled = (
            past_catalog if past_catalog.uncommitted is None else past_catalog.uncommitted.levels[0].before
        )
        for key in self.keys:
            known = settled if settled.listed_table(*key) is not None else past_catalog
            if known.listed_table(*key) is not None:
                self._check_in(role, key, known)

    def _role(self) -> str | None:
        """Return the client's role, or None if it may read everything."""
        role = self.gateway.access.restricted_role(self.client)
        return None if role is None else role.name

    def _check_in(self, role: str, key: Key, past_catalog: Catalog) -> None:
        """Raise errors.Error unless a past catalog gives a role SELECT on a table, free of row-level security."""
        rules = past_catalog.access.with_roles_of(self.gateway.access.rules)
        _check_sees_all_rows(rules, role, key)
        if not rules.has_table_privilege(role, (RELATION, *key), TablePrivilege.SELECT):
            raise ProgrammingError(
                f"permission denied for table {'.'.join(key)} as of that position",
                sqlstate="42501",
                hint="Start after the GRANT, for example with SUBSCRIBE TO … WITH SNAPSHOT.",
            )


def _check_sees_all_rows(rules: Access, role: str, key: Key) -> None:
    """Raise NotSupportedError if a table's row-level security policies apply to a role."""
    if rules.policies_apply(role, (RELATION, *key)):
        raise NotSupportedError(
            f'SUBSCRIBE is not supported with row-level security on "{key[1]}"',
            hint="Use a role with BYPASSRLS.",
        )
