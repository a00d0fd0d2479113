"""SUBSCRIBE begins by resolving its tables, and its start and end positions in the archive."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from functools import partial

from ...archive.timeline import Timeline
from ...backup.service import archiver_of
from ...catalog.capture import capture_setting, is_streamed, streamed_keys
from ...catalog.model import Key
from ...errors import Error, LockTimeoutError, NotSupportedError, ProgrammingError
from ...executor.context import Context
from ...gateway.gateway import Gateway
from ...gateway.results.result import LIVE, Result
from ...gateway.services.access_control import EMBEDDED
from ...gateway.services.sessions import Client
from ...parser.statement import Statement
from ...parser.subscribe import (
    METADATA_COLUMNS,
    POSITION_SQL,
    Subscribe,
    format_table_name,
    parse_names,
    parse_subscribe,
)
from ...parser.target import name_of_target
from ...types import Column, Parameters, fold, quote_identifier
from .copies import wait_for_archive
from .feed import StartPoint
from .positions import is_time, parse_position, position_text
from .privileges import Subscriber
from .subscription import Subscription


def subscribe(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run SUBSCRIBE, and return a result that streams the tables' row changes from the archived WAL.

    SUBSCRIBE POSITION returns the archive's current position instead. Raises errors.Error.
    """
    gateway = context.gateway
    if context.client.protocol not in (EMBEDDED, "lines") and not context.client.node:
        raise NotSupportedError(
            "SUBSCRIBE requires the line protocol",
            hint="Connect with the `duckraft` shell or `duckraft.connect()`.",
        )
    if statement.object_kind == "POSITION" and len(statement.operands) < 2:
        archiver = archiver_of(gateway)
        name = archiver.timeline().name
        return Result(
            METADATA_COLUMNS[:1], "SELECT", rows=[(position_text(name, archiver.flush().last),)], rowcount=1
        )
    if context.connections.transactions.explicit is not None:
        raise ProgrammingError(
            "SUBSCRIBE cannot run inside a transaction", sqlstate="25001", hint="Commit or roll back first."
        )
    if statement.object_kind == "POSITION":
        return _positions_of(context, parse_names(statement.text, 3))
    request = parse_subscribe(statement.text, parameters)
    context.nodes.catch_up()
    keys = [_key(context, name, is_past=request.position is not None) for name in request.names]
    if len(set(keys)) < len(keys):
        raise ProgrammingError("table specified more than once in SUBSCRIBE", sqlstate="42712")
    subscriber = Subscriber(gateway, context.client, keys)
    subscriber.check()
    timeline = archiver_of(gateway).timeline()
    beginning, until = _bounds(context, request, keys, timeline)
    ask_capture = partial(_request_capture, gateway, keys)
    source = Subscription(
        subscriber, timeline, beginning, until, ask_capture, as_texts=context.call.wants_arrow is not None
    )
    return Result(source.columns, LIVE, source=source, on_close=source.close)


def _bounds(
    context: Context, request: Subscribe, keys: Sequence[Key], timeline: Timeline
) -> tuple[StartPoint, int | None]:
    """Return where a SUBSCRIBE starts in the archive, and its end position or None if it is unbounded.

    This also asks the primary to log the tables' row changes.
    """
    gateway = context.gateway
    given = None if request.position is None else parse_position(request.position, timeline.name)
    is_distributed = any(key in gateway.catalog.grouped for key in keys)
    by_time = is_distributed if request.position is None else is_time(request.position)
    while given is None and not timeline.base_ids():
        wait_for_archive(gateway, timeline)  # The first base backup is being taken.
    now = 0
    if given is None or request.until_now:
        with closing(context.run(_position_request(gateway, keys), None)) as result:
            now = parse_position(result.fetchall()[0][by_time], timeline.name)
    else:
        _request_capture(gateway, keys)
    beginning = StartPoint(now if given is None else given, given is not None, request.with_snapshot, by_time)
    return beginning, now if request.until_now else None


def _position_request(gateway: Gateway, keys: Sequence[Key]) -> str:
    """Return the SUBSCRIBE POSITION OF statement for those of these tables that exist.

    It makes the primary log their row changes, and report its position.
    """
    names = (".".join(map(quote_identifier, key)) for key in keys if gateway.catalog.listed_table(*key))
    return f"{POSITION_SQL} OF {', '.join(names)}"


def _request_capture(gateway: Gateway, keys: Sequence[Key]) -> None:
    """Ask the primary to log these tables' changed rows, unless it already does. Errors are ignored."""
    if not all(is_streamed(gateway.catalog, key) for key in keys):
        with (
            suppress(Error),
            closing(gateway.services.open_session(Client(application="subscribe"))) as session,
        ):
            session.execute(_position_request(gateway, keys)).close()


def _positions_of(context: Context, names: Sequence[tuple[str, ...]]) -> Result:
    """Run SUBSCRIBE POSITION OF: enable capture, flush the archive, and return its end position and time."""
    gateway = context.gateway
    archiver = archiver_of(gateway)
    name = archiver.timeline().name
    keys = [_key(context, name, is_past=False) for name in names]
    Subscriber(gateway, context.client, keys).check()
    is_distributed = any(key in gateway.catalog.grouped for key in keys)
    _enable_capture(gateway, keys, is_needed=is_distributed)
    if is_distributed:
        archiver.flush_groups()  # This node's clock then passes all their commits.
    end = archiver.flush()
    if is_distributed:
        archiver.flush_groups()
    row = position_text(name, end.last), position_text(name, end.until_us, is_time=True)
    return Result(
        (METADATA_COLUMNS[0], Column("_distributed_position", "VARCHAR")), "SELECT", rows=[row], rowcount=1
    )


def _enable_capture(gateway: Gateway, keys: Sequence[Key], *, is_needed: bool) -> None:
    """Add tables to those whose old and new rows are written to the WAL, except on a standby.

    Unless `is_needed`, as for distributed tables, this gives up if long transactions or older nodes are in the way.
    """

    def with_them(setting: str) -> str:
        kept = (key for key in streamed_keys(setting) if gateway.catalog.listed_table(*key))
        return capture_setting({*kept, *keys})

    can_capture = gateway.catalog.standby is None and (
        is_needed or gateway.transactions.prepared.may_log_by_reference()
    )
    while can_capture and not all(is_streamed(gateway.catalog, key) for key in keys):
        try:
            archiver_of(gateway).capture(with_them)
        except LockTimeoutError:
            if not is_needed:
                return
            wait_for_archive(gateway, archiver_of(gateway).timeline())


def _key(context: Context, name: tuple[str, ...], *, is_past: bool) -> Key:
    """Resolve a table name in SUBSCRIBE to its lowercase (schema, name). Raises ProgrammingError (42P01).

    With `is_past`, a superuser may name a dropped table.
    """
    gateway = context.gateway
    insert = f"INSERT INTO {'.'.join(map(quote_identifier, name))} DEFAULT VALUES"
    resolved = name_of_target(context.frontend.translate_nested(insert)) or name
    schema, last = gateway.schema_and_name(resolved)
    key = (fold(schema), fold(last))
    if gateway.is_elsewhere(resolved) or (len(resolved) == 1 and fold(last) in context.temporaries.names):
        raise _no_table(name)
    if key not in {*gateway.catalog.tables, *gateway.catalog.grouped} and not (
        is_past and gateway.access.is_unrestricted(context.client)
    ):
        raise _no_table(name)
    return key


def _no_table(name: tuple[str, ...]) -> ProgrammingError:
    """Return the error (42P01) for a name in SUBSCRIBE that is not a table of this database."""
    return ProgrammingError(
        f"table {format_table_name(name)} does not exist",
        sqlstate="42P01",
        hint="SUBSCRIBE does not support views, temporary tables or attached tables. SHOW TABLES lists the tables.",
    )
