"""The catalog as JSON values: what the catalog file holds, and what one node will tell another.

Promises: `catalog_from_json(catalog_to_json(c)) == c`. Reading takes nothing on trust: a value that is missing, of the
wrong type or unknown raises MalformedCatalogError, never anything else. What earlier formats did not have may be
missing.
Leaves to others: checksums, format numbers and files (`store.py`); the JSON of a strategy (`sharding`).
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass, replace
from enum import StrEnum
from functools import cache
from types import UnionType
from typing import Any, TypeVar, get_args, get_origin, get_type_hints

from ..access.codec import access_from_json, access_to_json
from ..access.roles import Access
from ..errors import Error
from ..parser.sort_keys import SortKey
from ..types import Column
from .alert_codec import rules_from_json, rules_to_json
from .alert_rules import AlertRules
from .archiving import ArchiveSettings
from .declarations import TableIndex
from .model import (
    Catalog,
    Comment,
    Definition,
    ForeignKey,
    GroupedChange,
    GroupedTable,
    PendingChange,
    Sequence,
    Shard,
    Stray,
    Table,
    TableState,
    UniqueKey,
)
from .resharding import Layout, Resharding
from .standby import Source
from .subscriptions import Subscription
from .table_options import TableOptions
from .uncommitted import Image, Level, Uncommitted

_T = TypeVar("_T")


class MalformedCatalogError(ValueError):
    """A JSON value is not a catalog. The message says which part of it, for the person who has to repair it."""


def catalog_pieces(catalog: Catalog, *encoders: json.JSONEncoder) -> Iterator[tuple[bytes, ...]]:
    """Yield what each encoder makes of `catalog_to_json`, without encoding an unchanged table again.

    The text comes in pieces, because joining them would be most of the work.
    """
    body = catalog_to_json(replace(catalog, tables={}))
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
    """A JSON object from which `catalog_from_json` makes an equal catalog."""
    return {
        "database_id": catalog.database_id,
        "version": catalog.version,
        "default_shards": catalog.default_shards,
        "shards": [_shard_to_json(shard) for shard in catalog.shards],
        "tables": [table_to_json(table) for _, table in sorted(catalog.tables.items())],
        "definitions": [_definition_to_json(definition) for definition in catalog.definitions],
        "sequences": [_sequence_to_json(sequence) for sequence in catalog.sequences],
        "comments": [_comment_to_json(comment) for comment in catalog.comments],
        "pending": None if catalog.pending is None else _pending_to_json(catalog.pending),
        "access": access_to_json(catalog.access),
        **({"alerts": rules_to_json(catalog.alerts)} if catalog.alerts != AlertRules() else {}),
        **({"position": catalog.position} if catalog.position else {}),
        **({"prepares": True} if catalog.prepares else {}),
        **(
            {"grouped": [_grouped_to_json(one) for one in catalog.grouped.values()]}
            if catalog.grouped
            else {}
        ),
        **(
            {
                "strays": [
                    {"group": one.group, "schema": one.schema, "name": one.name} for one in catalog.strays
                ]
            }
            if catalog.strays
            else {}
        ),
        **({"resharding": _to_json(catalog.resharding)} if catalog.resharding != Resharding() else {}),
        **({} if catalog.uncommitted is None else {"uncommitted": _uncommitted_to_json(catalog.uncommitted)}),
        **({"archive": _archive_to_json(catalog.archive)} if catalog.archive != ArchiveSettings() else {}),
        **({} if catalog.standby is None else {"standby": _to_json(catalog.standby)}),
        **({"subscriptions": _to_json(catalog.subscriptions)} if catalog.subscriptions else {}),
        **({"options": _options_to_json(catalog.options)} if catalog.options else {}),
    }


def catalog_from_json(value: Any) -> Catalog:
    """The catalog that `catalog_to_json` wrote. Raises MalformedCatalogError."""
    tables = [table_from_json(table) for table in _field(value, "tables", list)]
    return Catalog(
        database_id=_field(value, "database_id", str),
        version=_field(value, "version", int),
        default_shards=_field(value, "default_shards", int),
        shards=tuple(_shard_from_json(shard) for shard in _field(value, "shards", list)),
        tables={table.key: table for table in tables},
        definitions=tuple(_definition_from_json(each) for each in _field(value, "definitions", list)),
        sequences=tuple(_sequence_from_json(each) for each in _list_if_there(value, "sequences")),
        comments=tuple(_comment_from_json(each) for each in _list_if_there(value, "comments")),
        pending=None if value.get("pending") is None else _pending_from_json(value["pending"]),
        access=_access_from_json(value["access"]) if "access" in value else Access(),
        alerts=_alerts_from_json(value["alerts"]) if "alerts" in value else AlertRules(),
        position=_field(value, "position", int) if "position" in value else 0,
        prepares="prepares" in value,
        grouped={one.table.key: one for one in map(_grouped_from_json, _list_if_there(value, "grouped"))},
        strays=frozenset(map(_stray_from_json, _list_if_there(value, "strays"))),
        resharding=_from_json(Resharding, value["resharding"]) if "resharding" in value else Resharding(),
        uncommitted=_uncommitted_from_json(value["uncommitted"]) if "uncommitted" in value else None,
        archive=_archive_from_json(value),
        standby=_from_json(Source, value["standby"]) if "standby" in value else None,
        subscriptions=_from_json(tuple[Subscription, ...], _list_if_there(value, "subscriptions")),
        options=dict(map(_options_from_json, _list_if_there(value, "options"))),
    )


def _archive_to_json(archive: ArchiveSettings) -> dict[str, Any]:
    return {name: value for name, value in _to_json(archive).items() if value or name != "capture"}


def _archive_from_json(catalog: Any) -> ArchiveSettings:
    if "archive" not in catalog:
        return ArchiveSettings()
    archive: ArchiveSettings = _from_json(
        ArchiveSettings, {"capture": "", **_field(catalog, "archive", dict)}
    )
    return archive


def _options_to_json(options: Mapping[tuple[str, str], TableOptions]) -> list[dict[str, Any]]:
    return [
        {"schema": schema, "name": name, **_to_json(one)} for (schema, name), one in sorted(options.items())
    ]


def _options_from_json(value: Any) -> tuple[tuple[str, str], TableOptions]:
    key = _field(value, "schema", str), _field(value, "name", str)
    return key, _from_json(
        TableOptions, {"ttl_zones": [], "sort_key": [], **value}
    )  # Earlier releases neither write nor read it.


def _uncommitted_to_json(uncommitted: Uncommitted) -> dict[str, Any]:
    levels = [
        {
            "before": catalog_to_json(level.before),
            "images": _to_json(level.images),
            "sequences": list(map(_sequence_to_json, level.sequences)),
        }
        for level in uncommitted.levels
    ]
    return {"transaction": uncommitted.transaction, "levels": levels}


def _uncommitted_from_json(value: Any) -> Uncommitted:
    levels = tuple(
        Level(
            catalog_from_json(_field(level, "before", dict)),
            tuple(_from_json(Image, image) for image in _field(level, "images", list)),
            tuple(map(_sequence_from_json, _field(level, "sequences", list))),
        )
        for level in _field(value, "levels", list)
    )
    if not levels:
        raise MalformedCatalogError("uncommitted change has no state to roll back to")
    return Uncommitted(_field(value, "transaction", str), levels)


def _to_json(value: Any) -> Any:
    """A dataclass of plain values and tuples, as an object of its fields that are not None."""
    if isinstance(value, (str, int)):
        return value
    if isinstance(value, Table):
        return table_to_json(value)
    if is_dataclass(value):
        named = ((one.name, getattr(value, one.name)) for one in fields(value) if one.init)
        return {name: _to_json(inner) for name, inner in named if inner is not None}
    return list(map(_to_json, value)) if isinstance(value, tuple) else value


def _from_json(kind: Any, value: Any) -> Any:
    """What `_to_json` made a value of this type of."""
    if kind is Table:
        return table_from_json(value)
    if isinstance(kind, UnionType):  # An optional field.
        return None if value is None else _from_json(get_args(kind)[0], value)
    if kind is Layout and isinstance(value, dict):
        value = {"is_rewrite": False, **value}  # Earlier releases neither write nor read it.
    if is_dataclass(kind) and isinstance(kind, type) and isinstance(value, dict):
        return kind(**{name: _from_json(inner, value.get(name)) for name, inner in _kinds_in(kind).items()})
    if get_origin(kind) is tuple:
        if isinstance(value, list):
            return tuple(_from_json(get_args(kind)[0], item) for item in value)
    elif issubclass(kind, StrEnum) and value in list(kind):
        return kind(value)
    elif _is(value, kind) or (kind is float and _is(value, int)):
        return value
    raise MalformedCatalogError(f"expected {kind.__name__} in tasks, keys or settings, found {value!r}")


@cache
def _kinds_in(kind: Any) -> dict[str, Any]:
    """The types of the fields that a class is made with."""
    known = get_type_hints(kind, localns={"Table": Table})
    return {one.name: known[one.name] for one in fields(kind) if one.init}


def _access_from_json(value: Any) -> Access:
    try:
        return access_from_json(value)
    except (ValueError, KeyError, TypeError) as error:
        raise MalformedCatalogError(f"its roles and grants cannot be read: {error}") from None


def _alerts_from_json(value: Any) -> AlertRules:
    try:
        return rules_from_json(value)
    except (ValueError, KeyError, TypeError) as error:
        raise MalformedCatalogError(f"its alert rules cannot be read: {error}") from None


def table_to_json(table: Table) -> dict[str, Any]:
    """A JSON object from which `table_from_json` makes an equal table."""
    return {
        "schema": table.schema,
        "name": table.name,
        "columns": [_column_to_json(column) for column in table.columns],
        "primary_key": list(table.primary_key),
        "strategy": table.strategy.to_json(),
        "placements": list(table.placements),
        "state": table.state.value,
        "version": table.version,
        "replication": table.replication,
        **(
            {"foreign_keys": list(map(_foreign_key_to_json, table.foreign_keys))}
            if table.foreign_keys
            else {}
        ),
        **({"constraint_names": list(table.constraint_names)} if table.constraint_names else {}),
        **({"layout": table.layout} if table.layout else {}),
        **({"is_pinned": True} if table.is_pinned else {}),
        **({"unique_keys": _to_json(table.unique_keys)} if table.unique_keys else {}),
        **({"indexes": _to_json(table.indexes)} if table.indexes else {}),
        **({"has_bare_shards": True} if table.has_bare_shards else {}),
        **({"sort_key": _to_json(table.sort_key)} if table.sort_key else {}),
    }


def table_from_json(value: Any) -> Table:
    """The table that `table_to_json` wrote. Raises MalformedCatalogError."""
    name = _field(value, "name", str)
    state = _field(value, "state", str)
    if state not in {known.value for known in TableState}:
        raise MalformedCatalogError(f'table "{name}" is in an unknown state "{state}"')
    from ..sharding import from_json as strategy_from_json  # Late: without tables there are no strategies.

    try:
        strategy = strategy_from_json(_field(value, "strategy", dict))
    except Error as error:
        raise MalformedCatalogError(f'the strategy of table "{name}" cannot be read: {error}') from None
    return Table(
        schema=_field(value, "schema", str),
        name=name,
        columns=tuple(map(_column_from_json, _field(value, "columns", list))),
        primary_key=_items(value, "primary_key", str),
        strategy=strategy,
        placements=_items(value, "placements", int),
        state=TableState(state),
        version=_field(value, "version", int),
        replication=_field({"replication": "", **value}, "replication", str),  # Older catalogs have none.
        foreign_keys=tuple(_foreign_key_from_json(key) for key in _list_if_there(value, "foreign_keys")),
        constraint_names=_items(value, "constraint_names", str) if "constraint_names" in value else (),
        layout=_field({"layout": 0, **value}, "layout", int),
        is_pinned=_flag(value, "is_pinned"),
        unique_keys=_from_json(tuple[UniqueKey, ...], _list_if_there(value, "unique_keys")),
        indexes=_from_json(tuple[TableIndex, ...], _list_if_there(value, "indexes")),
        has_bare_shards=_flag(value, "has_bare_shards"),
        sort_key=_from_json(SortKey, _list_if_there(value, "sort_key")),
    )


def _grouped_to_json(one: GroupedTable) -> dict[str, Any]:
    made_by = {"made_by": list(one.made_by)} if one.made_by else {}
    change = {} if one.change is None else {"change": _grouped_change_to_json(one.change)}
    # Format 8 does not tell who has placed a table. Somebody may have, so it is the others that say so.
    pinned = {} if one.table.is_pinned else {"is_free": True}
    table = table_to_json(replace(one.table, is_pinned=False))
    return {"table": table, "groups": list(one.groups), **made_by, **change, **pinned}


def _grouped_from_json(value: Any) -> GroupedTable:
    return GroupedTable(
        replace(table_from_json(_field(value, "table", dict)), is_pinned=not _flag(value, "is_free")),
        _items(value, "groups", str),
        _items(value, "made_by", str) if "made_by" in value else (),
        _grouped_change_from_json(value["change"]) if "change" in value else None,
    )


def _stray_from_json(value: Any) -> Stray:
    return Stray(_field(value, "group", str), _field(value, "schema", str), _field(value, "name", str))


def _grouped_change_to_json(change: GroupedChange) -> dict[str, Any]:
    return {"sql": change.sql, "undoing": change.undoing, "is_undone": change.is_undone}


def _grouped_change_from_json(value: Any) -> GroupedChange:
    return GroupedChange(
        _field(value, "sql", str), _field(value, "undoing", str), _field(value, "is_undone", bool)
    )


def _foreign_key_to_json(key: ForeignKey) -> dict[str, Any]:
    return {
        "name": key.name,
        "columns": list(key.columns),
        "parent": list(key.parent),
        "parent_columns": list(key.parent_columns),
        "deferrable": key.deferrable,
        "deferred": key.deferred,
        "on_delete": key.on_delete,
        "on_update": key.on_update,
    }


def _foreign_key_from_json(value: Any) -> ForeignKey:
    name, parent = _field(value, "name", str), _items(value, "parent", str)
    if len(parent) != 2:
        raise MalformedCatalogError(f'the foreign key "{name}" does not refer to a schema and a name')
    return ForeignKey(
        name,
        _items(value, "columns", str),
        (parent[0], parent[1]),
        _items(value, "parent_columns", str),
        deferrable=_field(value, "deferrable", bool),
        deferred=_field(value, "deferred", bool),
        on_delete=_field({"on_delete": "NO ACTION", **value}, "on_delete", str),
        on_update=_field({"on_update": "NO ACTION", **value}, "on_update", str),
    )


def _column_to_json(column: Column) -> dict[str, Any]:
    declared = {"declared": column.declared} if column.declared else {}
    enum = {"enum": list(column.enum)} if column.enum else {}
    return {"name": column.name, "type": column.type, **declared, **enum}


def _column_from_json(value: Any) -> Column:
    name, kind = _field(value, "name", str), _field(value, "type", str)
    declared = _field(value, "declared", str) if "declared" in value else ""
    return Column(name, kind, declared, _items(value, "enum", str) if "enum" in value else ())


def _shard_to_json(shard: Shard) -> dict[str, Any]:
    return {"number": shard.number, "file": shard.file, "node": shard.node}


def _shard_from_json(value: Any) -> Shard:
    number, node = _field(value, "number", int), _field(value, "node", str)
    return Shard(number, None if value.get("file") is None else _field(value, "file", str), node)


def _definition_to_json(definition: Definition) -> dict[str, Any]:
    return {
        "kind": definition.kind,
        "schema": definition.schema,
        "name": definition.name,
        "sql": definition.sql,
        **({"needs": [list(one) for one in definition.needs]} if definition.needs else {}),
        **({"shown": definition.shown} if definition.shown else {}),
    }


def _definition_from_json(value: Any) -> Definition:
    return Definition(
        kind=_field(value, "kind", str),
        schema=_field(value, "schema", str),
        name=_field(value, "name", str),
        sql=_field(value, "sql", str),
        needs=tuple((kind, schema, name) for kind, schema, name in _list_if_there(value, "needs")),
        shown=_field(value, "shown", str) if "shown" in value else "",
    )


def _sequence_to_json(sequence: Sequence) -> dict[str, Any]:
    return {
        "schema": sequence.schema,
        "name": sequence.name,
        "sql": sequence.sql,
        "reserved": sequence.reserved,
        "owner": None if sequence.owner is None else list(sequence.owner),
        **({"first": sequence.first} if sequence.first is not None else {}),
        **({"identity": sequence.identity} if sequence.identity else {}),
    }


def _sequence_from_json(value: Any) -> Sequence:
    name = _field(value, "name", str)
    owner = None if value.get("owner") is None else _items(value, "owner", str)
    if owner is not None and len(owner) != 2:
        raise MalformedCatalogError(f'the owner of sequence "{name}" is not a schema and a name')
    return Sequence(
        schema=_field(value, "schema", str),
        name=name,
        sql=_field(value, "sql", str),
        reserved=None if value.get("reserved") is None else _field(value, "reserved", int),
        owner=None if owner is None else (owner[0], owner[1]),
        first=_field(value, "first", int) if "first" in value else None,
        identity=_field(value, "identity", str) if "identity" in value else "",
    )


def _comment_to_json(comment: Comment) -> dict[str, Any]:
    return {
        "kind": comment.kind,
        "schema": comment.schema,
        "name": comment.name,
        "column": comment.column,
        "text": comment.text,
    }


def _comment_from_json(value: Any) -> Comment:
    return Comment(
        kind=_field(value, "kind", str),
        schema=_field(value, "schema", str),
        name=_field(value, "name", str),
        column=_field(value, "column", str),
        text=_field(value, "text", str),
    )


def _pending_to_json(pending: PendingChange) -> dict[str, Any]:
    statements = [{"shard": number, "sql": list(texts)} for number, texts in pending.statements]
    return {"number": pending.number, "statements": statements}


def _pending_from_json(value: Any) -> PendingChange:
    return PendingChange(
        number=_field(value, "number", int),
        statements=tuple(
            (_field(each, "shard", int), _items(each, "sql", str))
            for each in _field(value, "statements", list)
        ),
    )


def _flag(value: Any, name: str) -> bool:
    """The field `name` of a JSON object, a truth; none is false."""
    return name in value and _field(value, name, bool)


def _list_if_there(value: Any, name: str) -> list[Any]:
    """The field `name` of a JSON object, an array; none is an empty one."""
    return _field(value, name, list) if isinstance(value, dict) and name in value else []


def _field(value: Any, name: str, kind: type[_T]) -> _T:
    """The field `name` of a JSON object, which must be of this type."""
    if not isinstance(value, dict):
        raise MalformedCatalogError(f'expected an object with "{name}", found {value!r}')
    found: Any = value.get(name)
    if not _is(found, kind):
        raise MalformedCatalogError(f'"{name}" is {found!r}, not {kind.__name__}')
    return found  # type: ignore[no-any-return]


def _items(value: Any, name: str, kind: type[_T]) -> tuple[_T, ...]:
    """The field `name` of a JSON object, which must be an array of values of this type."""
    found = _field(value, name, list)
    if not all(_is(item, kind) for item in found):
        raise MalformedCatalogError(f'"{name}" is {found!r}, not an array of {kind.__name__}')
    return tuple(found)


def _is(found: Any, kind: type) -> bool:
    """Whether a JSON value is of this type; in Python, but not in JSON, true is a number."""
    return isinstance(found, kind) and not (kind is int and isinstance(found, bool))
