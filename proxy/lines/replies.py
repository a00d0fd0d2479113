"""The line protocol's replies are encoded as one JSON object per line, with rows as arrays between them."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict
from functools import lru_cache
from typing import Any

from duckraft.engine.errors import Error, Notice, Violated
from duckraft.engine.types import Column
from duckraft.engine.version import __version__

from .requests import VERSION, Id
from .rows import are_cacheable

SCRAM = "SCRAM-SHA-256"


def greeting(
    *,
    needs_login: bool,
    can_encrypt: bool,
    is_encrypted: bool,
    takes_password: bool,
    max_line_bytes: int,
    has_routes: bool = False,
) -> bytes:
    """Encode the greeting, which is sent on connecting and again after the TLS handshake.

    `can_encrypt` offers `starttls`, and `takes_password` offers cleartext passwords on a private connection.
    `max_line_bytes` is the request size limit after login. `has_routes` is true for the node of a cluster.
    """
    mechanisms = [SCRAM, "password"] if takes_password else [SCRAM]
    return _line(
        {
            "duckraft": __version__,
            "protocol": VERSION,
            "login": mechanisms if needs_login else [],
            "encrypted": is_encrypted,
            "starttls": can_encrypt,
            "max_line_bytes": max_line_bytes,
            "arrow": True,
            "frames": True,
            **({"routes": True} if has_routes else {}),
        }
    )


def starttls() -> bytes:
    """Encode the reply that lets the client start the TLS handshake."""
    return _line({"starttls": True})


def challenge(scram: str) -> bytes:
    """Encode the server's first SCRAM-SHA-256 message."""
    return _line({"challenge": scram})


def welcome(user: str, scram: str | None = None) -> bytes:
    """Encode the reply to a successful login. `scram` is the final SCRAM message, which authenticates the server."""
    payload: dict[str, Any] = {"user": user}
    if scram is not None:
        payload["scram"] = scram
    return _line({"welcome": payload})


def pong(token: Any) -> bytes:
    """Encode the reply to a ping."""
    return _line({"pong": token})


def undefined(identifier: Id, names: Sequence[str]) -> bytes:
    """Encode the reply that lists the requested names which match no table or view."""
    return f'{{{_id(identifier)}"undefined":{_dump(names)}}}\n'.encode()


def header(
    identifier: Id,
    columns: tuple[Column, ...],
    tag: str,
    rowcount: int,
    plan: dict[str, Any] | None,
    notices: Sequence[Notice] = (),
    schema: str = "",
    *,
    again: bool = False,
    zone: str = "",
) -> bytes:
    """Encode the header that precedes a result's rows.

    `rowcount` is −1 if it is not known yet. `plan` is set for EXPLAIN, and `schema` for Arrow rows. `again` means that
    a fetch may request the rows as Arrow. `zone` is the session's time zone, for a client that converts values to
    Arrow.
    """
    more = ("" if plan is None else f',"plan":{_dump(plan)}') + _notices(notices)
    more += f',"schema":"{schema}"' if schema else ""
    more += ',"again":true' if again else ""
    more += f',"zone":{_dump(zone)}' if zone else ""
    rows = "" if rowcount < 0 else f',"rows":{rowcount}'
    payload = _columns(columns) if are_cacheable(columns) else _encode_columns(columns)
    return f'{{{_id(identifier)}"columns":{payload},"tag":{_dump(tag)}{rows}{more}}}\n'.encode()


def end(
    identifier: Id,
    tag: str,
    rows: int | None,
    transaction: str,
    more: bool,
    notices: Sequence[Notice] = (),
    *,
    held: bool = False,
    route: dict[str, Any] | None = None,
) -> bytes:
    """Encode the reply that ends a statement, after its rows if it has any.

    `rows` counts the rows sent or changed, or is None. `transaction` is `none`, `open` or `failed`. `more` means that
    the request has further statements, and `held` that further rows await a fetch. `routes.py` supplies `route`.
    """
    counted = "" if rows is None else f',"rows":{rows}'
    tail = _notices(notices) + (',"more":true' if more else "") + (',"held":true' if held else "")
    tail += "" if route is None else f',"route":{_dump(route)}'
    payload = f'"tag":{_dump(tag)}{counted},"transaction":"{transaction}"{tail}'
    return f'{{{_id(identifier)}"end":{{{payload}}}}}\n'.encode()


def error(identifier: Id, failure: Error, transaction: str | None = None) -> bytes:
    """Encode the error that ends a request and skips its remainder. `transaction` is None without a session."""
    payload: dict[str, Any] = {
        "sqlstate": failure.sqlstate,
        "message": failure.message,
        "hint": failure.hint,
        "detail": failure.detail,
        "position": failure.position,
        "reason": failure.reason_code,
        "catalog_version": failure.catalog_version,
        "violated": None if failure.violated is None else _non_null_fields(failure.violated),
    }
    payload = {name: value for name, value in payload.items() if value is not None}
    # Clients know only the classes in `errors`, and would treat any other as the most general one.
    known = next(kind for kind in type(failure).__mro__ if kind.__module__ == Error.__module__)
    payload |= {"class": known.__name__, "retryable": failure.retryable}
    payload["outcome_known"] = failure.outcome_known
    if transaction is not None:
        payload["transaction"] = transaction
    return f'{{{_id(identifier)}"error":{_dump(payload)}}}\n'.encode()


def _notices(notices: Sequence[Notice]) -> str:
    """Return the JSON member for the notices, or "" if there are none."""
    if not notices:
        return ""
    payload = [_non_null_fields(notice) for notice in notices]
    return f',"notices":{_dump(payload)}'


def _non_null_fields(payload: Notice | Violated) -> dict[str, Any]:
    """Return the fields of a dataclass that are not None."""
    return {name: value for name, value in asdict(payload).items() if value is not None}


def _id(identifier: Id) -> str:
    """Return a reply's JSON member `"id":…,` with its comma, or "" if the request has no ID."""
    return "" if identifier is None else f'"id":{_dump(identifier)},'


@lru_cache(maxsize=512)
def _columns(columns: tuple[Column, ...]) -> str:
    """Return the JSON array of column names and types for a result header, from a cache."""
    return _encode_columns(columns)


def _encode_columns(columns: tuple[Column, ...]) -> str:
    """Encode columns as a JSON array of objects with a name and a type."""
    return _dump([{"name": column.name, "type": column.type} for column in columns])


def _dump(value: Any) -> str:
    """Serialize a value as compact JSON, without escaping non-ASCII characters."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _line(value: dict[str, Any]) -> bytes:
    """Encode a reply object as one line of UTF-8 JSON."""
    return f"{_dump(value)}\n".encode()
