"""CREATE, ALTER and DROP SUBSCRIPTION follow PostgreSQL's syntax.

They require a superuser, because a connection string can reach any host and name the server's files and credentials.
They call `gateway/services/subscriptions.py`, and `cluster/forwarding` routes them to the primary.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import astuple, fields

from ...errors import Notice, NotSupportedError, ProgrammingError
from ...gateway.results.result import Result
from ...gateway.services.subscriptions import NewSubscription, SubscriptionControl, VerifiedTable
from ...types import Column
from ..command import Call, Command
from .feed_arguments import check_autocommit, name_of, options_of, user_of

_GROUP = "Subscriptions"
_IGNORED_OPTIONS = ("binary", "streaming", "synchronous_commit", "disable_on_error")
"""These options are ignored, since they only tune PostgreSQL's own subscriber."""
_VERIFIED = tuple(
    Column(field.name, "BIGINT" if field.name.endswith("rows") else "VARCHAR")
    for field in fields(VerifiedTable)
)
_BOOLEANS = {"true": True, "on": True, "1": True, "false": False, "off": False, "0": False}


def _control(call: Call) -> SubscriptionControl:
    """Return the subscription service. Raises ProgrammingError in a transaction or read-only session."""
    check_autocommit(call)
    return call.gateway.services.subscriptions


def _options(call: Call, known: Collection[str]) -> dict[str, str]:
    """Parse the WITH options into values by name. Raises NotSupportedError for a name not in `known`."""
    options = options_of(call)
    for name in options:
        if name not in known:
            raise NotSupportedError(
                f'subscription parameter "{name}" is not supported here',
                hint=f"The parameters are: {', '.join(known)}.",
            )
    return options


def _boolean_option(options: dict[str, str], name: str, default: str = "true") -> bool:
    """Return an option's value, or its default, as a bool. Raises ProgrammingError (22023)."""
    if (found := _BOOLEANS.get(options.get(name, default).lower())) is None:
        raise ProgrammingError(f"{name} requires a Boolean value", sqlstate="22023")
    return found


def _stops_on_schema_change(options: dict[str, str]) -> bool:
    """Return whether `on_schema_change` is 'stop', not 'follow'. Raises ProgrammingError (22023)."""
    if (value := options.get("on_schema_change", "follow").lower()) not in ("follow", "stop"):
        raise ProgrammingError("on_schema_change must be 'follow' or 'stop'", sqlstate="22023")
    return value == "stop"


def _verify(call: Call) -> Result:
    """Run VERIFY SUBSCRIPTION, and return a row per table that compares it with the publisher's."""
    rows = [astuple(table) for table in _control(call).verify(name_of(call))]
    return Result(_VERIFIED, "VERIFY SUBSCRIPTION", rows=rows, rowcount=len(rows))


def _create(call: Call) -> Result:
    """Run CREATE SUBSCRIPTION, which sets up a mirror of PostgreSQL publications."""
    options = _options(
        call,
        (
            "copy_data",
            "enabled",
            "create_slot",
            "slot_name",
            "failover",
            "on_schema_change",
            *_IGNORED_OPTIONS,
        ),
    )
    if options.get("slot_name", "").lower() == "none":
        raise NotSupportedError("a new subscription needs a replication slot", hint="Omit slot_name = NONE.")
    new = NewSubscription(
        name_of(call),
        call.arguments.strings["conninfo"],
        tuple(dict.fromkeys(call.arguments.values["publication"])),
        _boolean_option(options, "copy_data"),
        _boolean_option(options, "enabled"),
        _boolean_option(options, "create_slot"),
        options.get("slot_name", ""),
        _stops_on_schema_change(options),
        _boolean_option(options, "failover", "false"),
    )
    call.add_notices(_control(call).create(new, user_of(call)))
    return Result((), "CREATE SUBSCRIPTION")


def _alter(call: Call) -> Result:
    """Run ALTER SUBSCRIPTION: enable, disable, refresh or reconfigure it, or give up its slot."""
    control, name = _control(call), name_of(call)
    match call.arguments.words[2]:
        case "ENABLE" | "DISABLE" as word:
            control.set_enabled(name, is_enabled=word == "ENABLE")
        case "REFRESH":
            options = _options(call, ("copy_data", "resync"))
            copy_data, resync = (
                _boolean_option(options, "copy_data"),
                _boolean_option(options, "resync", "false"),
            )
            call.add_notices(control.refresh(name, user_of(call), copy_data=copy_data, resync=resync))
        case "SET" if "ON_SCHEMA_CHANGE" in call.arguments.words:
            control.set_stops_on_change(
                name, stops=_stops_on_schema_change({"on_schema_change": call.arguments.strings["mode"]})
            )
        case "CONNECTION":
            control.set_connection(name, call.arguments.strings["conninfo"])
        case _:
            control.release_slot(name)
    return Result((), "ALTER SUBSCRIPTION")


def _drop(call: Call) -> Result:
    """Run DROP SUBSCRIPTION. With IF EXISTS, a missing subscription only causes a notice."""
    control, name = _control(call), name_of(call)
    if "EXISTS" in call.arguments.words and all(
        subscription.name != name for subscription in call.gateway.catalog.subscriptions
    ):
        call.add_notices([Notice(f'subscription "{name}" does not exist, skipping')])
    else:
        call.add_notices(control.drop(name))
    return Result((), "DROP SUBSCRIPTION")


COMMANDS = (
    Command(
        "CREATE SUBSCRIPTION name CONNECTION 'conninfo' PUBLICATION publication [, …] [WITH (option [, …])]",
        "[Mirror](mirroring.md) the tables of PostgreSQL publications. For superusers.",
        "CREATE SUBSCRIPTION shop CONNECTION 'host=/run/missing dbname=shop' PUBLICATION everything",
        _GROUP,
        run=_create,
        refused="08001",
        is_for_superusers=True,
    ),
    Command(
        "ALTER SUBSCRIPTION name {ENABLE | DISABLE | REFRESH PUBLICATION [WITH (option [, …])]"
        " | CONNECTION 'conninfo' | SET ({SLOT_NAME = NONE | ON_SCHEMA_CHANGE = mode})}",
        "Resume or pause a subscription, adopt the publisher's current tables, change the connection, or give up the "
        "slot without dropping it. For superusers.",
        "ALTER SUBSCRIPTION shop REFRESH PUBLICATION",
        _GROUP,
        run=_alter,
        refused="42704",
        is_for_superusers=True,
    ),
    Command(
        "VERIFY SUBSCRIPTION name",
        "Compare the row count and checksum of each mirrored table with the publisher's, at one LSN. For superusers.",
        "VERIFY SUBSCRIPTION shop",
        _GROUP,
        run=_verify,
        refused="42704",
        columns=_VERIFIED,
        is_for_superusers=True,
    ),
    Command(
        "DROP SUBSCRIPTION [IF EXISTS] name",
        "Drop a subscription and its replication slot. Its tables stay and become writable. For superusers.",
        "DROP SUBSCRIPTION IF EXISTS shop",
        _GROUP,
        run=_drop,
        is_for_superusers=True,
    ),
)
