"""`ALTER TABLE … SET (name = value, …)` and `RESET (name, …)` change only the catalog.

The caller holds the write lock. All functions raise errors.Error. `views/materialized_views.py` and `commands/jobs.py`
act on the options.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from ..adapter import duck
from ..adapter.composed_sql import at_position
from ..catalog.capture import streamed_keys
from ..catalog.model import Catalog
from ..catalog.objects import Definition, Table
from ..catalog.subscriptions import ORIGINS
from ..catalog.table_options import TEXT_OPTIONS, TableOptions
from ..errors import DataError, ProgrammingError
from ..executor.context import Context
from ..executor.derived_tables import (
    check_expiry_is_counted,
    check_is_query,
    check_owns,
    rollup_dependency,
    rollups_using,
)
from ..executor.privileges import permission
from ..gateway.gateway import Gateway
from ..gateway.schema.table_format import check_upgraded
from ..gateway.shards.names import user_table
from ..parser.alter import Action, Alteration
from ..parser.clauses import parse_sort_key
from ..parser.mentions import identifiers
from ..parser.statement import Statement
from ..parser.words import Words
from ..types import fold
from .sort_keys import check_view_sort_key

_NAMES = (*TEXT_OPTIONS, "populated")


def set_options(context: Context, table: Table, alteration: Alteration) -> None:
    """Validate and store the options that an ALTER TABLE sets or resets."""
    gateway = context.gateway
    before = gateway.catalog.options.get(table.key, TableOptions())
    changes = _parse(alteration, _NAMES)
    if changes.get("ttl") == "":
        changes.setdefault("ttl_column", "")
    settings: dict[str, Any] = before.settings | changes
    is_populated = _boolean("populated", settings.pop("populated", "") or "true")
    is_trusted = gateway.access.is_unrestricted(context.client) and (
        before.is_trusted or "query" in changes or not before.query
    )
    options = TableOptions(**settings, is_populated=is_populated, is_trusted=is_trusted)
    _check_combination(gateway.catalog, table, options)
    if options.ttl:
        _check_ttl_column(table, options.ttl_column)
        if gateway.catalog.subscription_of(table.key) is not None:
            check_upgraded(gateway, "give a TTL to", "mirrored tables")
        is_same = fold(options.ttl_column) == fold(before.ttl_column)
        options = with_server_zone(gateway, replace(options, ttl_zones=before.ttl_zones if is_same else ()))
    for name in settings.keys() & ("ttl", "refresh_interval"):
        if settings[name]:
            options = replace(options, interval_s=_seconds_of(gateway, settings[name], name))
    if changes.get("query"):
        check_is_query(options.query)
        permission.check(context, Statement(options.query))
    if options.rollup_of:
        _check_rollup(context, table, options)
    if changes.get("ttl") or changes.get("rollup_of"):
        catalog = replace(gateway.catalog, options={**gateway.catalog.options, table.key: options})
        for listed in catalog.listed_tables():
            if catalog.options.get(listed.key, TableOptions()).ttl:
                check_expiry_is_counted(catalog, listed)
    _publish(gateway, table.key, options)


def _check_rollup(context: Context, table: Table, options: TableOptions) -> None:
    """Validate the options of a rollup table, which aggregates another table's expired rows.

    The client must own that table, whose TTL job will run the rollup's queries and may fail by them, and must be
    allowed to run these queries.
    """
    check_upgraded(context.gateway, "create", "rollup tables")
    with at_position(None):
        keys = streamed_keys(options.rollup_of)
        if len(keys) != 1 or table.key in keys or context.gateway.catalog.listed_table(*min(keys)) is None:
            raise ProgrammingError("rollup_of must name another table", sqlstate="22023")
        check_owns(context, min(keys), "table")
        for sql in (
            options.rollup_query,
            f"SELECT {options.rollup_merge}\nFROM {user_table(table)} GROUP BY ALL",
        ):
            check_is_query(sql)
            permission.check(context, Statement(sql))


def set_view_options(context: Context, view: Definition, alteration: Alteration) -> None:
    """Run `ALTER VIEW … SET (incremental = true, sorted_by = '…')`, or its RESET."""
    gateway, options = context.gateway, TableOptions()
    before = gateway.catalog.options.get(view.key[1:], options)
    changes = _parse(alteration, ("incremental", "sorted_by", "keep_expired"))
    settings = before.settings | changes
    if _boolean("incremental", settings.get("incremental") or "false"):
        from ..views.analysis import analyze, query_of  # Imported lazily: few databases have such views.

        permission.check(context, Statement(query_of(view)))
        with at_position(None):
            sort_key = parse_sort_key(settings.get("sorted_by", ""))
        deviating = context.connections.transactions.nondefault_settings()
        definition = analyze(gateway, view, deviating)
        check_view_sort_key(gateway, definition, sort_key)
        keeps_expired = _boolean("keep_expired", settings.get("keep_expired") or "false")
        if keeps_expired and not any(
            options.rollup_of and key[1] in identifiers(view.sql)
            for key, options in gateway.catalog.options.items()
        ):
            raise ProgrammingError("keep_expired can be set only when a view is created", sqlstate="22023")
        options = TableOptions(
            built_with=json.dumps(deviating) if "incremental" in changes else before.built_with,
            sort_key=sort_key,
            keeps_expired=keeps_expired,
        )
    elif names := [name for name in changes if changes[name] and name != "incremental"]:
        raise ProgrammingError(f"{names[0]} applies only to incremental materialized views", sqlstate="22023")
    _publish(gateway, view.key[1:], options)


def with_server_zone(gateway: Gateway, options: TableOptions) -> TableOptions:
    """Return the options of a TTL with the server's current time zone among its zones."""
    with gateway.internal_connection() as connection:
        ((zone,),) = duck.rows(connection, "SELECT system.main.current_setting('TimeZone')")
    return options if zone in options.ttl_zones else replace(options, ttl_zones=(*options.ttl_zones, zone))


def _boolean(name: str, text: str) -> bool:
    """Parse an option's value as `true` or `false`, ignoring case. Raises ProgrammingError otherwise."""
    if fold(text) not in ("true", "false"):
        raise ProgrammingError(f"{name} requires a Boolean value", sqlstate="22023")
    return fold(text) == "true"


def _publish(gateway: Gateway, key: tuple[str, str], options: TableOptions) -> None:
    """Save a table's or view's options in a new catalog version, or remove its entry if none is set."""
    others = {
        other: table_options for other, table_options in gateway.catalog.options.items() if other != key
    }
    kept = others | ({key: options} if options.settings else {})
    gateway.catalogs.publish(replace(gateway.catalog.next_version(), options=kept))


def _seconds_of(gateway: Gateway, interval: str, name: str) -> float:
    """Return the seconds in the positive interval given for the option `name`, counting a month as 30 days."""
    with gateway.internal_connection() as connection:
        ((seconds,),) = duck.rows(connection, "SELECT system.main.epoch(TRY_CAST(? AS INTERVAL))", [interval])
    if seconds is None or seconds <= 0:
        raise DataError(
            f'invalid value for "{name}": "{interval}"',
            sqlstate="22023",
            hint="Specify a positive interval, such as '5 minutes' or '30 days'.",
        )
    return float(seconds)


def check_keeps_ttl_column(catalog: Catalog, table: Table, changed: str | None) -> None:
    """Refuse to drop, rename or retype the column by which rows expire, or one that their rollups use."""
    for key, rollup in rollups_using(catalog, table.key).items():
        if changed and fold(changed) in identifiers(rollup.rollup_query):
            raise rollup_dependency(f'change column "{changed}"', key)
    options = catalog.options.get(table.key)
    if options is not None and changed and fold(options.ttl_column) == fold(changed):
        raise ProgrammingError(
            f'cannot change column "{changed}" because the TTL of table "{table.name}" depends on it',
            sqlstate="2BP01",
            hint=f"Run ALTER TABLE {table.name} RESET (ttl) first.",
        )


def _parse(alteration: Alteration, names: Sequence[str]) -> dict[str, str]:
    """Parse ALTER … SET (…) or RESET (…), and return the option values by name, with "" for those reset."""
    usage = f"ALTER … {{SET (option = 'value', …) | RESET (option, …)}}, with the options {', '.join(names)}"
    words = Words(alteration.text, usage)
    words.index = alteration.arguments_at
    changes: dict[str, str] = {}
    while not changes or words.take(","):
        position, name = words.position, fold(words.name())
        if name not in names:
            raise ProgrammingError(
                f'unrecognized parameter "{name}"', sqlstate="22023", hint=usage, position=position
            )
        changes[name] = ""
        if alteration.action is Action.SET_OPTIONS:
            words.expect("=")
            changes[name] = words.value()
    words.expect(")")
    words.finish()
    return changes


def _check_combination(catalog: Catalog, table: Table, options: TableOptions) -> None:
    """Reject table options that are incomplete or conflict, such as `ttl` without `ttl_column`."""
    if bool(options.ttl) != bool(options.ttl_column):
        problem = "ttl and ttl_column must be set together"
    elif not bool(options.rollup_of) == bool(options.rollup_query) == bool(options.rollup_merge):
        problem = "rollup_of, rollup_query and rollup_merge must be set together"
    elif not options.query and (options.refresh_interval or not options.is_populated):
        problem = "refresh_interval and populated apply only to materialized views"
    elif options.query and options.ttl:
        problem = "a materialized view cannot have a TTL"
    elif (options.query or table.key == ORIGINS) and catalog.subscription_of(table.key) is not None:
        problem = "only its subscription may change a mirrored table"
    else:
        return
    raise ProgrammingError(problem, sqlstate="22023")


def _check_ttl_column(table: Table, name: str) -> None:
    """Raise ProgrammingError unless the TTL column exists and is a date or a timestamp."""
    column = next((column for column in table.columns if fold(column.name) == fold(name)), None)
    if column is None:
        raise ProgrammingError(f'column "{name}" of table "{table.name}" does not exist', sqlstate="42703")
    if not column.type.startswith(("DATE", "TIMESTAMP")) or column.type.endswith("]"):
        raise ProgrammingError(
            f'ttl_column "{name}" must be a date or a timestamp, not {column.type}', sqlstate="42804"
        )
