"""The statements on subscriptions and sources read their arguments alike. All functions raise ProgrammingError."""

from __future__ import annotations

from ...errors import ProgrammingError
from ...parser.words import Words
from ..command import Call


def check_autocommit(call: Call) -> None:
    """Refuse a statement in a transaction or a read-only session."""
    verb = " ".join(call.arguments.words[:2])
    if call.in_transaction:
        raise ProgrammingError(
            f"{verb} cannot run inside a transaction block",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first.",
        )
    if call.is_read_only:
        raise ProgrammingError(f"cannot execute {verb} in a read-only transaction", sqlstate="25006")


def name_of(call: Call) -> str:
    """Return the object's unqualified name in lowercase."""
    *schema, name = call.arguments.names["name"]
    if schema:
        raise ProgrammingError(
            f"{call.arguments.words[1].lower()} name cannot be schema-qualified", sqlstate="42601"
        )
    return name.lower()


def user_of(call: Call) -> str:
    """Return the calling session's user name, or "" if it has none."""
    member = call.gateway.sessions.find(call.session)
    return "" if member is None else member.client.user


def options_of(call: Call) -> dict[str, str]:
    """Return the values of the options, by name."""
    options, kind = {}, call.arguments.words[1].lower()
    for text in call.arguments.values.get("option", ()):
        words = Words(text, "")
        try:
            name = words.name().lower()
            options[name] = words.value() if words.take("=") else "true"
            words.finish()
        except ProgrammingError:  # The option's text may be a misplaced password.
            raise ProgrammingError(
                f"syntax error in a {kind} parameter", sqlstate="42601", hint="Write each as name = 'value'."
            ) from None
    return options
