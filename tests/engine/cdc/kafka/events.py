"""These functions write messages as Kafka Connect's JSON converter and Debezium do."""

import json

_TYPES = {bool: "boolean", int: "int64", float: "double"}
PLACEHOLDER = "__debezium_unavailable_value"


def struct(row, **types):
    """Return the schema of a row, in which `types` has those that its values do not show."""
    plain = {name: {"type": _TYPES.get(type(value), "string")} for name, value in row.items()}
    return {"type": "struct", "fields": [{"field": name, **kind} for name, kind in (plain | types).items()]}


def wrapped(row, **types):
    """Return a row with its schema."""
    return json.dumps({"schema": struct(row, **types), "payload": row})


def event(operation, after=None, before=None, key=("id",), headers=None, position=0, **types):
    """Return the key, the value and the headers of a change event."""
    row = after or before
    sides = [{"field": side, **struct(row, **types)} for side in ("before", "after")]
    payload = {"before": before, "after": after, "source": {"lsn": position}, "op": operation}
    value = json.dumps({"schema": {"type": "struct", "fields": sides}, "payload": payload})
    return wrapped({name: row[name] for name in key}), value, headers
