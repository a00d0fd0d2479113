"""What SUBSCRIBE does before its first row: which tables it means, and where in the archive it begins and ends."""

from __future__ import annotations

from contextlib import closing

from ...catalog.uncommitted import Key
from ...errors import NotSupportedError, ProgrammingError
from ...results.result import LIVE, Result
from ...running.context import Context
from ...running.forwarding import forwarding
from ...services.access_control import EMBEDDED
from ...sql.names import folded
from ...sql.statement import Statement
from ...sql.subscribe import ASK_POSITION, LEADING, parse_subscribe, written
from ...sql.target import name_of_target
from ...types import Parameters, quote_identifier
from ..archiver import Archiver
from .copies import Beginning, over_groups
from .positions import parse_position, position_text
from .rights import Subscriber
from .subscription import Subscription


def subscribe(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run one. Raises errors.Error."""
    gateway = context.gateway
    if context.client.protocol not in (EMBEDDED, "lines") and not context.client.node:
        raise NotSupportedError(
            "SUBSCRIBE requires the line protocol",
            hint="Connect with the `duckraft` shell or `duckraft.connect()`.",
        )
    if statement.object_kind == "POSITION":
        archiver = gateway.shared(Archiver)
        name = archiver.timeline().name
        return Result(LEADING[:1], "SELECT", rows=[(position_text(name, archiver.flush().last),)], rowcount=1)
    asked = parse_subscribe(statement.text, parameters)
    if context.connections.transactions.explicit is not None:
        raise ProgrammingError(
            "SUBSCRIBE cannot run inside a transaction", sqlstate="25001", hint="Commit or roll back first."
        )
    forwarding.catch_up(context)
    keys = [_key(context, name, is_past=asked.position is not None) for name in asked.names]
    if len(set(keys)) < len(keys):
        raise ProgrammingError("table specified more than once in SUBSCRIBE", sqlstate="42712")
    subscriber = Subscriber(gateway, context.client, keys)
    subscriber.check()
    timeline = gateway.shared(Archiver).timeline()
    given = None if asked.position is None else parse_position(asked.position, timeline.name)
    now = _now(context, timeline.name) if given is None or asked.until_now else 0
    beginning = Beginning(now if given is None else given, given is not None, asked.with_snapshot)
    until = now if asked.until_now else None
    source = Subscription(subscriber, timeline, beginning, until, as_texts=context.wants_arrow is not None)
    return Result(source.columns, LIVE, source=source, on_close=source.close)


def _now(context: Context, timeline: str) -> int:
    with closing(context.run(ASK_POSITION, None)) as result:
        return parse_position(result.fetchall()[0][0], timeline)


def _key(context: Context, name: tuple[str, ...], *, is_past: bool) -> Key:
    """That of the table which a name means in the session. is_past: a superuser may name one that is gone."""
    gateway = context.gateway
    insert = f"INSERT INTO {'.'.join(map(quote_identifier, name))} DEFAULT VALUES"
    meant = name_of_target(context.as_meant(insert)) or name
    schema, last = gateway.schema_and_name(meant)
    key = (schema.lower(), last.lower())
    if gateway.is_elsewhere(meant) or (len(meant) == 1 and folded(last) in context.temporaries):
        raise _no_table(name)
    if key in gateway.catalog.grouped:
        raise over_groups(key)
    if key not in gateway.catalog.tables and not (is_past and gateway.access.may_everything(context.client)):
        raise _no_table(name)
    return key


def _no_table(name: tuple[str, ...]) -> ProgrammingError:
    return ProgrammingError(
        f"table {written(name)} does not exist",
        sqlstate="42P01",
        hint="SUBSCRIBE does not support views, temporary tables or attached tables. SHOW TABLES lists the tables.",
    )
