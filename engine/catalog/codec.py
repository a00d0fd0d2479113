"""The catalog is converted to and from JSON, for the catalog file and for other nodes.

`catalog_from_json(catalog_to_json(c)) == c` always holds. Decoding validates everything: a missing, mistyped or unknown
value raises only MalformedCatalogError. Fields that earlier formats lacked may be missing. Dataclasses are encoded by
their type hints, since importing msgspec would slow every program's startup.

`store.py` handles checksums, format numbers and files, and the strategies in `sharding` encode themselves.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass, replace
from enum import StrEnum
from functools import cache
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

from ..access.codec import access_from_json, access_to_json
from ..access.roles import Access
from ..errors import Error
from ..types import Column
from .alert_rules import AlertRule, AlertRules
from .archive_settings import ArchiveSettings
from .model import Catalog, Image, Level, Uncommitted
from .objects import (
    Comment,
    Definition,
    DistributedDdl,
    DistributedTable,
    ForeignKey,
    PendingChange,
    Sequence,
    Shard,
    Stray,
    Table,
    UniqueKey,
)
from .resharding import Layout, Resharding, Task
from .sources import KafkaSource
from .standby import Source
from .stored_keys import from_stored, to_stored
from .subscriptions import MirroredTable, SourceTable, Subscription
from .table_options import TableOptions

_SPARSE: dict[type, tuple[str, ...]] = {
    ArchiveSettings: ("capture",),
    Column: ("declared", "enum"),
    Definition: ("needs", "shown"),
    KafkaSource: ("topic_id", "removes_rows"),
    Sequence: ("identity",),
    UniqueKey: ("nulls_equal",),
    TableOptions: ("keeps_expired", "rollup_of", "rollup_query", "rollup_merge"),
    Table: (
        "foreign_keys",
        "constraint_names",
        "layout",
        "is_pinned",
        "unique_keys",
        "indexes",
        "has_bare_shards",
        "sort_key",
        "same_rows",
    ),
}
"""These fields are omitted while they are empty, so that the file stays in an earlier format."""
_ADDED: dict[type, tuple[str, ...]] = {
    ForeignKey: ("on_delete", "on_update"),
    Layout: ("is_rewrite",),
    MirroredTable: ("keeps_rows", "notices"),
    SourceTable: ("partitions", "columns_version", "options_version", "omits_deletes"),
    Subscription: ("stops_on_change", "has_failover", "system_id", "owner", "lacks_password"),
    Table: ("replication",),
    Task: ("advanced_at", "activity"),
    TableOptions: ("ttl_zones", "sort_key"),
}
"""These are always written, but earlier releases did not write them."""
_NULLS: dict[type, tuple[str, ...]] = {Shard: ("file",), Sequence: ("reserved", "owner")}
"""These are written as null. Any other field that is None is left out."""


class MalformedCatalogError(ValueError):
    """A JSON value is not a catalog. The message says which part of it, for the person who has to repair it."""


def catalog_pieces(catalog: Catalog, *encoders: json.JSONEncoder) -> Iterator[tuple[bytes, ...]]:
    """Yield the catalog's JSON text for each encoder, without encoding an unchanged table again.

    The text comes in pieces, because joining them would be most of the work.
    """
    catalog = to_stored(catalog)
    body = _stored_to_json(replace(catalog, tables={}))
    tables = [catalog.tables[key] for key in sorted(catalog.tables)]
    for encoder in encoders:
        for table in tables:
            if encoder not in table.encoded:
                table.encoded[encoder] = encoder.encode(table_to_json(table)).encode()
        separator, pieces = encoder.item_separator.encode(), list[bytes]()
        for name in sorted(body) if encoder.sort_keys else body:
            pieces += [separator if pieces else b"{", f'"{name}"{encoder.key_separator}'.encode()]
            if name == "tables":
                listed = [piece for table in tables for piece in (separator, table.encoded[encoder])]
                pieces += [b"[", *listed[1:], b"]"]
            else:
                pieces.append(encoder.encode(body[name]).encode())
        yield (*pieces, b"}")


def catalog_to_json(catalog: Catalog) -> dict[str, Any]:
    """Encode a catalog as a JSON object."""
    return _stored_to_json(to_stored(catalog))


def _stored_to_json(catalog: Catalog) -> dict[str, Any]:
    """Encode a catalog whose references already have their stored spelling."""
    optional = {
        "alerts": catalog.alerts != AlertRules() and _alerts_to_json(catalog.alerts),
        "position": catalog.position,
        "prepares": catalog.prepares,
        "grouped": [_distributed_to_json(distributed) for distributed in catalog.grouped.values()],
        "strays": _to_json(tuple(catalog.strays)),
        "resharding": catalog.resharding != Resharding() and _to_json(catalog.resharding),
        "uncommitted": catalog.uncommitted and _uncommitted_to_json(catalog.uncommitted),
        "archive": catalog.archive != ArchiveSettings() and _to_json(catalog.archive),
        "standby": _to_json(catalog.standby),
        "subscriptions": _to_json(catalog.subscriptions),
        "sources": _to_json(catalog.sources),
        "options": _options_to_json(catalog.options),
    }
    return {
        "database_id": catalog.database_id,
        "version": catalog.version,
        "default_shards": catalog.default_shards,
        "shards": _to_json(catalog.shards),
        "tables": [table_to_json(table) for _, table in sorted(catalog.tables.items())],
        "definitions": _to_json(catalog.definitions),
        "sequences": _to_json(catalog.sequences),
        "comments": _to_json(catalog.comments),
        "pending": None if catalog.pending is None else _pending_to_json(catalog.pending),
        "access": access_to_json(catalog.access),
        **{name: value for name, value in optional.items() if value},
    }


def catalog_from_json(value: Any) -> Catalog:
    """Decode a whole catalog from a JSON object, validating every field. Raises MalformedCatalogError."""
    tables = [table_from_json(table) for table in _field(value, "tables", list)]
    stored = Catalog(
        database_id=_field(value, "database_id", str),
        version=_field(value, "version", int),
        default_shards=_field(value, "default_shards", int),
        shards=_from_json(tuple[Shard, ...], _field(value, "shards", list)),
        tables={table.key: table for table in tables},
        definitions=_from_json(tuple[Definition, ...], _field(value, "definitions", list)),
        sequences=_from_json(tuple[Sequence, ...], _optional_list(value, "sequences")),
        comments=_from_json(tuple[Comment, ...], _optional_list(value, "comments")),
        pending=None if value.get("pending") is None else _pending_from_json(value["pending"]),
        access=_access_from_json(value["access"]) if "access" in value else Access(),
        alerts=_alerts_from_json(value["alerts"]) if "alerts" in value else AlertRules(),
        position=_field(value, "position", int) if "position" in value else 0,
        prepares="prepares" in value,
        grouped={
            distributed.table.key: distributed
            for distributed in map(_distributed_from_json, _optional_list(value, "grouped"))
        },
        strays=frozenset(_from_json(tuple[Stray, ...], _optional_list(value, "strays"))),
        resharding=_from_json(Resharding, value["resharding"]) if "resharding" in value else Resharding(),
        uncommitted=_uncommitted_from_json(value["uncommitted"]) if "uncommitted" in value else None,
        archive=_from_json(ArchiveSettings, value["archive"]) if "archive" in value else ArchiveSettings(),
        standby=_from_json(Source, value["standby"]) if "standby" in value else None,
        subscriptions=_from_json(tuple[Subscription, ...], _optional_list(value, "subscriptions")),
        sources=_from_json(tuple[KafkaSource, ...], _optional_list(value, "sources")),
        options=dict(map(_options_from_json, _optional_list(value, "options"))),
    )
    return from_stored(stored)


def _options_to_json(options: Mapping[tuple[str, str], TableOptions]) -> list[dict[str, Any]]:
    """Encode table options as a sorted list of JSON objects, each with its table's schema and name."""
    return [
        {"schema": schema, "name": name, **_to_json(table_options)}
        for (schema, name), table_options in sorted(options.items())
    ]


def _options_from_json(value: Any) -> tuple[tuple[str, str], TableOptions]:
    """Decode one JSON entry of table options into the table's key and its `TableOptions`."""
    key = _field(value, "schema", str), _field(value, "name", str)
    return key, _from_json(TableOptions, value)


def _uncommitted_to_json(uncommitted: Uncommitted) -> dict[str, Any]:
    """Encode what is needed to roll back an open transaction's DDL (earlier catalogs and tables) as JSON."""
    levels = [
        {
            "before": catalog_to_json(level.before),
            "images": _to_json(level.images),
            "sequences": _to_json(level.sequences),
        }
        for level in uncommitted.levels
    ]
    return {"transaction": uncommitted.transaction, "levels": levels}


def _uncommitted_from_json(value: Any) -> Uncommitted:
    """Decode from JSON the earlier states to which an open transaction's DDL can be rolled back.

    Raises MalformedCatalogError, also if there are none.
    """
    levels = tuple(
        Level(
            catalog_from_json(_field(level, "before", dict)),
            tuple(_from_json(Image, image) for image in _field(level, "images", list)),
            _from_json(tuple[Sequence, ...], _field(level, "sequences", list)),
        )
        for level in _field(value, "levels", list)
    )
    if not levels:
        raise MalformedCatalogError("uncommitted change has no state to roll back to")
    return Uncommitted(_field(value, "transaction", str), levels)


def _to_json(value: Any) -> Any:
    """Convert a dataclass, sequence, enum or scalar to JSON values, omitting empty optional fields."""
    if isinstance(value, StrEnum):
        return value.value
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, (tuple, list)):
        return list(map(_to_json, value))
    if hasattr(value, "to_json"):  # A sharding strategy encodes itself.
        return value.to_json()
    kind: Any = type(value)
    sparse, nulls = _SPARSE.get(kind, ()), _NULLS.get(kind, ())
    named = ((name, getattr(value, name)) for name in _field_types(kind))
    return {
        name: _to_json(inner)
        for name, inner in named
        if (name in nulls if inner is None else inner or name not in sparse)
    }


def _from_json(kind: Any, value: Any) -> Any:
    """Decode a JSON value as the given type, recursively. Raises MalformedCatalogError on a mismatch."""
    if type(value) is kind or (kind is float and type(value) is int):
        return value
    if kind is Table:
        return table_from_json(value)
    if isinstance(kind, UnionType):  # The field is optional.
        return None if value is None else _from_json(get_args(kind)[0], value)
    if isinstance(value, dict) and is_dataclass(kind):
        return _object_from_json(kind, value)
    if get_origin(kind) is tuple:
        if isinstance(value, list):
            kinds = get_args(kind)
            kinds = kinds[:1] * len(value) if kinds[-1] is ... else kinds
            if len(kinds) == len(value):
                return tuple(map(_from_json, kinds, value, strict=False))
    elif issubclass(kind, StrEnum) and value in list(kind):
        return kind(value)
    raise MalformedCatalogError(f"expected {kind if get_origin(kind) else kind.__name__}, found {value!r}")


def _object_from_json(kind: Any, value: dict[str, Any], **decoded: Any) -> Any:
    """Build a dataclass from a JSON object and the fields that the caller has already decoded."""
    optional = _SPARSE.get(kind, ()) + _ADDED.get(kind, ())
    for name, inner in _field_types(kind).items():
        if name not in decoded and (name in value or name not in optional):
            try:
                decoded[name] = _from_json(inner, value.get(name))
            except MalformedCatalogError as error:
                owner = kind.__name__.lower() + (f' "{value["name"]}"' if "name" in value else "")
                raise MalformedCatalogError(f"{name} of {owner}: {error}") from None
    return kind(**decoded)


@cache
def _field_types(kind: Any) -> dict[str, Any]:
    """Return the type hints of a dataclass's serialized fields, by name.

    `Table.groups` is left out, because it is stored with the `DistributedTable`.
    """
    known = get_type_hints(kind, localns={"Table": Table, "Strategy": object})
    return {
        field.name: known[field.name]
        for field in fields(kind)
        if field.init and (kind, field.name) != (Table, "groups")
    }


def _access_from_json(value: Any) -> Access:
    """Decode the roles, grants and owners from JSON. Raises MalformedCatalogError."""
    try:
        return access_from_json(value)
    except (ValueError, KeyError, TypeError) as error:
        raise MalformedCatalogError(f"its roles and grants cannot be read: {error}") from None


def _alerts_to_json(rules: AlertRules) -> dict[str, Any]:
    """Encode the defined, dropped and silenced alerts and the webhook as a JSON object."""
    return {
        "defined": _to_json(rules.defined),
        "dropped": sorted(rules.dropped),
        "silenced": [{"name": key, "until": until} for key, until in rules.silenced],
        "webhook": rules.webhook,
    }


def _alerts_from_json(value: Any) -> AlertRules:
    """Decode the alert rules, silences and webhook from JSON. Raises MalformedCatalogError."""
    silenced = _field(value, "silenced", list)
    return AlertRules(
        defined=_from_json(tuple[AlertRule, ...], _field(value, "defined", list)),
        dropped=frozenset(_from_json(tuple[str, ...], _field(value, "dropped", list))),
        silenced=tuple((_field(silence, "name", str), _field(silence, "until", int)) for silence in silenced),
        webhook=_field({"webhook": "", **value}, "webhook", str),
    )


def table_to_json(table: Table) -> dict[str, Any]:
    """Encode a table as a JSON object."""
    return dict(_to_json(table))


def table_from_json(value: Any) -> Table:
    """Decode a table's catalog entry, with its sharding strategy, from JSON. Raises MalformedCatalogError."""
    name = _field(value, "name", str)
    from ..sharding import from_json as strategy_from_json  # Imported lazily: only tables need it.

    try:
        strategy = strategy_from_json(_field(value, "strategy", dict))
    except Error as error:
        raise MalformedCatalogError(f'the strategy of table "{name}" cannot be read: {error}') from None
    table: Table = _object_from_json(Table, value, strategy=strategy)
    return table


def _distributed_to_json(distributed: DistributedTable) -> dict[str, Any]:
    """Encode a distributed table, with its groups and any pending DDL, as a JSON object."""
    made_by = {"made_by": list(distributed.made_by)} if distributed.made_by else {}
    change = {} if distributed.change is None else {"change": _to_json(distributed.change)}
    # Format 8 does not record whether a user placed a table, so pinned is the default and other tables are marked.
    pinned = {} if distributed.table.is_pinned else {"is_free": True}
    table = table_to_json(replace(distributed.table, is_pinned=False))
    return {"table": table, "groups": list(distributed.groups), **made_by, **change, **pinned}


def _distributed_from_json(value: Any) -> DistributedTable:
    """Decode a distributed table, with its groups and any pending DDL, from JSON.

    It counts as placed by the user (pinned) unless it is marked `is_free`.
    """
    return DistributedTable(
        replace(table_from_json(_field(value, "table", dict)), is_pinned=not _flag(value, "is_free")),
        _from_json(tuple[str, ...], _field(value, "groups", list)),
        _from_json(tuple[str, ...], _field(value, "made_by", list)) if "made_by" in value else (),
        _from_json(DistributedDdl, value["change"]) if "change" in value else None,
    )


def _pending_to_json(pending: PendingChange) -> dict[str, Any]:
    """Encode pending DDL as a JSON object with its number and each shard's statements."""
    statements = [{"shard": number, "sql": list(texts)} for number, texts in pending.statements]
    return {"number": pending.number, "statements": statements}


def _pending_from_json(value: Any) -> PendingChange:
    """Decode the number and per-shard statements of pending DDL. Raises MalformedCatalogError."""
    return PendingChange(
        number=_field(value, "number", int),
        statements=tuple(
            (_field(each, "shard", int), _from_json(tuple[str, ...], _field(each, "sql", list)))
            for each in _field(value, "statements", list)
        ),
    )


def _flag(value: Any, name: str) -> bool:
    """Return a Boolean field of a JSON object, or False if it is missing."""
    return name in value and _field(value, name, bool)


def _optional_list(value: Any, name: str) -> list[Any]:
    """Return an array field of a JSON object, or an empty list if it is missing."""
    return _field(value, name, list) if isinstance(value, dict) and name in value else []


def _field[T](value: Any, name: str, kind: type[T]) -> T:
    """Return a required field of a JSON object, after checking its type."""
    if not isinstance(value, dict):
        raise MalformedCatalogError(f'expected an object with "{name}", found {value!r}')
    found: Any = value.get(name)
    if type(found) is not kind:
        raise MalformedCatalogError(f'"{name}" is {found!r}, not {kind.__name__}')
    return found
