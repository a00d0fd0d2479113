"""Holds what decides which rows a session may see: `role`, `row_security`, and custom settings like `app.tenant`.

A connection pool changes them for each request, so a change does not involve DuckDB (`setting_variables.py`). Each use
checks the role's membership and applies locked settings, so nothing that a session stores here can give it more than
the catalog allows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from ...errors import NotSupportedError, ProgrammingError
from ...parser.configuration import Configuration
from ...parser.setting_values import boolean
from ...settings import Setting

if TYPE_CHECKING:
    from ...gateway.connections import SessionConnections
    from ...gateway.gateway import Gateway
    from ...gateway.services.sessions import Client
    from ...transactions.transaction import Transaction
    from .session_settings import SessionSettings

ROLE, ROW_SECURITY, NO_ROLE = "role", "row_security", "none"
DEFAULTS = {ROLE: NO_ROLE, ROW_SECURITY: "on"}
_ROW_SECURITY = Setting(ROW_SECURITY, "on", boolean())


def is_security_setting(name: str) -> bool:
    """Return whether a lowercase name is `role`, `row_security` or a custom setting."""
    return "." in name or name in DEFAULTS


class SecuritySettings:
    """This class stores the security settings of one session. All names are lowercase."""

    def __init__(
        self,
        gateway: Gateway,
        connections: SessionConnections,
        settings: SessionSettings,
        client: Client,
    ) -> None:
        self._gateway = gateway
        self._connections = connections
        self._settings = settings
        self.client = client
        """This is the client that the session serves, with the role of its SET ROLE."""
        self.may_read_files = False
        """This says whether DuckDB may let a remote client's last checked statement read files."""
        self.values: dict[str, str | None] = {}
        """The session has set these values. None marks a setting that it has reset."""
        self.local_in: Transaction | None = None
        """This transaction has used SET LOCAL."""
        self._outer: dict[str, str | None] = {}

    def get(self, name: str) -> str | None:
        """Return a setting's locked value, or else the session's, or else its default, or None if it has none."""
        value = self.locked().get(name, self.values.get(name))
        return DEFAULTS.get(name) if value is None else value

    def checked(self, name: str, value: str, catch_up: Callable[[], None]) -> str:
        """Return the canonical form of a value. Raises ProgrammingError if the session may not set it.

        `catch_up` waits until this node knows the latest roles.
        """
        if name == ROW_SECURITY:
            return _ROW_SECURITY.checked(value)
        if name != ROLE:
            self.check_unlocked(name)
            return value
        control, client = self._gateway.access, replace(self.client, role=value.lower())
        if client.role != NO_ROLE and not control.may_assume(client):
            catch_up()
            if control.rules.find(value) is None:
                raise ProgrammingError(f'role "{value}" does not exist', sqlstate="22023")
            control.current_role(client)
        return client.role

    def check_unlocked(self, name: str) -> None:
        """Raise ProgrammingError (42501) for a locked setting. Another node may repeat one, to no effect."""
        if name in self.locked() and not self.client.node:
            raise ProgrammingError(
                f'permission denied to set parameter "{name}"',
                sqlstate="42501",
                detail="Its value is locked for this role.",
            )

    def assign(self, name: str, value: str | None) -> None:
        """Store a setting's value without checks, or reset it for None. Setting `role` switches the client's role."""
        if name == ROLE and name not in self.values and value in (None, NO_ROLE):
            return  # A primary of an earlier release would not know this setting.
        self.values[name] = value
        if name == ROLE:
            role = "" if value is None or value == NO_ROLE else value.lower()
            self.client = replace(self.client, role=role)

    def run(self, parsed: Configuration, catch_up: Callable[[], None]) -> None:
        """Run a SET, SET LOCAL or RESET of `role`, `row_security` or a custom setting. Raises errors.Error."""
        name, transaction = parsed.name, self._connections.transactions.explicit
        if parsed.scope == "GLOBAL":
            raise NotSupportedError(
                f'"{name}" can only be set for a session', hint="ALTER ROLE … SET gives a role a default."
            )
        if parsed.resets:
            value = self._settings.initial.get(name)
        elif parsed.constant is None:
            raise ProgrammingError(
                f"SET {name} takes one value", sqlstate="42601", hint=f"SET {name} = 'value'"
            )
        else:
            value = self.checked(name, parsed.constant, catch_up)
        if parsed.scope != "LOCAL":
            self._outer.pop(name, None)
        elif transaction is None:
            raise ProgrammingError(
                "SET LOCAL can only be used in transaction blocks", sqlstate="25P01", hint="Run BEGIN first."
            )
        else:
            self.local_in = transaction
            self._outer.setdefault(name, self.values.get(name))
        self.assign(name, value)

    def expire_local(self) -> None:
        """Undo SET LOCAL if its transaction has ended."""
        if self.local_in is not None and self.local_in is not self._connections.transactions.explicit:
            self.local_in = None
            while self._outer:
                self.assign(*self._outer.popitem())

    @contextmanager
    def as_role(self, name: str) -> Iterator[None]:
        """Run the statements of the block as a role."""
        before = self.values.get(ROLE)
        self.assign(ROLE, name)
        try:
            yield
        finally:
            self.assign(ROLE, before)

    @contextmanager
    def as_client(self, client: Client) -> Iterator[None]:
        """Check the privileges of the block's statements for another client."""
        own, self.client = self.client, client
        try:
            yield
        finally:
            self.client = own

    def note_file_access(self, *, is_permitted: bool) -> None:
        """Record whether the statement that is being checked may read files."""
        self.may_read_files = is_permitted

    def locked(self) -> dict[str, str]:
        """Return the settings whose values are fixed for the session's user and role, by name."""
        return self._gateway.access.locked_settings(self.client)
