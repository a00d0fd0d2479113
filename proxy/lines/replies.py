"""What the server of the line protocol sends: one JSON object a line, and rows as arrays between them."""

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
from .rows import are_short

SCRAM = "SCRAM-SHA-256"


def greeting(
    *, needs_login: bool, can_encrypt: bool, is_encrypted: bool, takes_password: bool, max_line_bytes: int
) -> bytes:
    """The first line, and the first after encryption has begun.

    can_encrypt: `starttls` is understood. takes_password: the password itself may be sent, since nobody can read it.
    max_line_bytes: of a request, once somebody has logged in.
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
        }
    )


def starttls() -> bytes:
    """The client may begin to encrypt."""
    return _line({"starttls": True})


def challenge(scram: str) -> bytes:
    """The server's first message of SCRAM-SHA-256."""
    return _line({"challenge": scram})


def welcome(user: str, scram: str | None = None) -> bytes:
    """The client is in. scram: the server's last message, by which the client knows that the server knows it."""
    told: dict[str, Any] = {"user": user}
    if scram is not None:
        told["scram"] = scram
    return _line({"welcome": told})


def pong(token: Any) -> bytes:
    """The answer to a ping."""
    return _line({"pong": token})


def undefined(identifier: Id, names: Sequence[str]) -> bytes:
    """Those of the names that were asked about which no table or view has."""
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
    """What stands before rows. rowcount: as results have it, −1 if it is not known yet. plan: of an EXPLAIN.

    schema: of rows that come as Arrow. again: whether a fetch may ask for them as Arrow. zone: the session's,
    for a client that makes Arrow of values.
    """
    more = ("" if plan is None else f',"plan":{_dump(plan)}') + _notices(notices)
    more += f',"schema":"{schema}"' if schema else ""
    more += ',"again":true' if again else ""
    more += f',"zone":{_dump(zone)}' if zone else ""
    rows = "" if rowcount < 0 else f',"rows":{rowcount}'
    told = _columns(columns) if are_short(columns) else _described(columns)
    return f'{{{_id(identifier)}"columns":{told},"tag":{_dump(tag)}{rows}{more}}}\n'.encode()


def end(
    identifier: Id,
    tag: str,
    rows: int | None,
    transaction: str,
    more: bool,
    notices: Sequence[Notice] = (),
    *,
    held: bool = False,
) -> bytes:
    """What stands behind the rows of a statement, or for a statement without rows.

    rows: sent or changed; None if that is not a number. transaction: `none`, `open` or `failed`. more: further
    statements of this request follow. held: further rows wait for a fetch.
    """
    counted = "" if rows is None else f',"rows":{rows}'
    tail = _notices(notices) + (',"more":true' if more else "") + (',"held":true' if held else "")
    told = f'"tag":{_dump(tag)}{counted},"transaction":"{transaction}"{tail}'
    return f'{{{_id(identifier)}"end":{{{told}}}}}\n'.encode()


def error(identifier: Id, failure: Error, transaction: str | None = None) -> bytes:
    """A request has failed; what of it was not done will not be. transaction: None if there is no session."""
    told: dict[str, Any] = {
        "sqlstate": failure.sqlstate,
        "message": failure.message,
        "hint": failure.hint,
        "detail": failure.detail,
        "position": failure.position,
        "reason": failure.reason_code,
        "catalog_version": failure.catalog_version,
        "violated": None if failure.violated is None else _given(failure.violated),
    }
    told = {name: value for name, value in told.items() if value is not None}
    # Clients know those of `errors` alone, and would take another for the most general one.
    known = next(kind for kind in type(failure).__mro__ if kind.__module__ == Error.__module__)
    told |= {"class": known.__name__, "retryable": failure.retryable}
    told["outcome_known"] = failure.outcome_known
    if transaction is not None:
        told["transaction"] = transaction
    return f'{{{_id(identifier)}"error":{_dump(told)}}}\n'.encode()


def _notices(notices: Sequence[Notice]) -> str:
    """The key that tells them, if there are any."""
    if not notices:
        return ""
    told = [_given(notice) for notice in notices]
    return f',"notices":{_dump(told)}'


def _given(told: Notice | Violated) -> dict[str, Any]:
    """What a value tells, without what it does not say."""
    return {name: value for name, value in asdict(told).items() if value is not None}


def _id(identifier: Id) -> str:
    return "" if identifier is None else f'"id":{_dump(identifier)},'


@lru_cache(maxsize=512)
def _columns(columns: tuple[Column, ...]) -> str:
    return _described(columns)


def _described(columns: tuple[Column, ...]) -> str:
    return _dump([{"name": column.name, "type": column.type} for column in columns])


def _dump(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _line(value: dict[str, Any]) -> bytes:
    return f"{_dump(value)}\n".encode()
