"""Routes receive a `Request`, and return a `Response` or raise an errors.Error, whose SQLSTATE decides the status."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Generator, Mapping
from dataclasses import dataclass, field
from hashlib import file_digest, sha256
from http import HTTPStatus
from typing import IO, Any

from duckraft.engine.api import Session, write_once
from duckraft.engine.errors import Error, ProgrammingError

JSON, NDJSON, CSV = "application/json", "application/x-ndjson", "text/csv"
PARQUET, ARROW = "application/vnd.apache.parquet", "application/vnd.apache.arrow.stream"
MAX_RECORD_BYTES = 16 << 20
"""This limits a line of a load, and the body of a query."""
MAX_KEY_CHARS = 255

_WEIGHT = re.compile(r";\s*q=([01](?:\.\d*)?)")
_UNLISTED = 0.0001
"""A type that `Accept` does not list is below all that it lists, but above those that it excludes."""
_CHARSET = re.compile(r';\s*charset="?([\w.:-]+)', re.IGNORECASE)
_STATUSES = {
    **dict.fromkeys(("08", "40", "53", "55P03", "57", "58"), HTTPStatus.SERVICE_UNAVAILABLE),
    **dict.fromkeys(("23503", "23505", "55"), HTTPStatus.CONFLICT),
    **dict.fromkeys(("3D000", "42P01"), HTTPStatus.NOT_FOUND),
    **dict.fromkeys(("28", "42501"), HTTPStatus.FORBIDDEN),
    **dict.fromkeys(("08P01", "58P01"), HTTPStatus.BAD_REQUEST),
    "54000": HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    "XX": HTTPStatus.INTERNAL_SERVER_ERROR,
}


class HttpError(ProgrammingError):
    """This error has an HTTP status and headers of its own."""

    def __init__(self, status: int, message: str, sqlstate: str = "08P01", **headers: str) -> None:
        super().__init__(message, sqlstate=sqlstate)
        self.status, self.headers = status, headers


class RecordError(Error):
    """This is the error of one line of a body, or of one row if that is not text."""

    def __init__(self, line: int, cause: Error) -> None:
        super().__init__(f"line {line}: {cause.message}", sqlstate=cause.sqlstate, hint=cause.hint)
        self.line = line


@dataclass(frozen=True, slots=True)
class Response:
    """A `Response` has a whole body, or one that is sent in chunks."""

    body: bytes | Generator[bytes]
    media_type: str = JSON
    status: int = HTTPStatus.OK
    headers: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Request:
    """A `Request` has a decoded path, its query parameters as `options`, and headers with lowercase names."""

    method: str
    path: str
    options: Mapping[str, str]
    headers: Mapping[str, str]

    def check_options(self, *known: str) -> None:
        """Raise ProgrammingError for an unknown query parameter."""
        for name in self.options.keys() - {"database", *known}:
            hint = f"The parameters are: {', '.join(('database', *known))}."
            raise ProgrammingError(f'unrecognized query parameter "{name}"', sqlstate="22023", hint=hint)

    def choice(self, name: str, choices: Collection[str]) -> str:
        """Return a query parameter, whose default is the first choice. Raises ProgrammingError."""
        if (value := self.options.get(name, next(iter(choices)))) not in choices:
            raise ProgrammingError(f"{name} must be one of: {', '.join(choices)}", sqlstate="22023")
        return value

    def media_type(self, *accepted: str) -> str:
        """Return the type of the body. Raises HttpError."""
        if (found := self.headers.get("content-type", "").partition(";")[0].strip().lower()) not in accepted:
            raise HttpError(
                HTTPStatus.UNSUPPORTED_MEDIA_TYPE, f"Content-Type must be one of: {', '.join(accepted)}"
            )
        return found

    def accepted(self, offered: Mapping[str, str]) -> list[str]:
        """Return the names of some media types, the best by `Accept` first. Those that it excludes come last."""
        weights = dict[str, float]()
        for item in self.headers.get("accept", "").lower().split(","):
            weight = _WEIGHT.search(item)
            weights[item.partition(";")[0].strip()] = float(weight[1]) if weight else 1.0

        def rank(name: str) -> tuple[float, bool]:
            ranges = offered[name], f"{offered[name].partition('/')[0]}/*", "*/*"
            weight = next((weights[known] for known in ranges if known in weights), _UNLISTED)
            return -weight, offered[name] not in weights

        return sorted(offered, key=rank)

    @property
    def charset(self) -> str:
        """Return the encoding that `Content-Type` names, or ""."""
        return found[1] if (found := _CHARSET.search(self.headers.get("content-type", ""))) else ""

    @property
    def idempotency_key(self) -> str | None:
        """Return the key of the request, if it has one. Raises ProgrammingError."""
        if (key := self.headers.get("idempotency-key")) is not None and not 0 < len(key) <= MAX_KEY_CHARS:
            raise ProgrammingError(
                f"an Idempotency-Key must have 1 to {MAX_KEY_CHARS} characters", sqlstate="22023"
            )
        return key

    def write(self, session: Session, body: IO[bytes], write: Callable[[], int]) -> Response:
        """Run the request's write, unless its key says that this was done, and answer with the row count."""
        if (key := self.idempotency_key) is None:
            return Response(encoded({"count": write()}))
        body.seek(0)
        head = repr((self.path, sorted(self.options.items()))).encode()
        digest = file_digest(body, lambda: sha256(head)).digest()  # type: ignore[call-overload]
        count, is_repeated = write_once(session, key, digest, write)
        return Response(
            encoded({"count": count}), headers={"Idempotent-Replayed": "true"} if is_repeated else {}
        )


def encoded(value: object) -> bytes:
    """Return a line of JSON."""
    return json.dumps(value, ensure_ascii=False).encode(errors="replace") + b"\n"


def error_fields(error: Error) -> dict[str, Any]:
    """Return the JSON object of an error."""
    names = ("sqlstate", "message", "detail", "hint", "position", "line")
    return {name: value for name in names if (value := getattr(error, name, None)) is not None}


def error_response(error: Error) -> Response:
    """Return the response that reports an error."""
    body = encoded({"error": error_fields(error)})
    if isinstance(error, HttpError):
        return Response(body, JSON, error.status, error.headers)
    status = _STATUSES.get(error.sqlstate) or _STATUSES.get(error.sqlstate[:2], HTTPStatus.BAD_REQUEST)
    if error.retryable or not error.outcome_known:
        status = HTTPStatus.SERVICE_UNAVAILABLE
    return Response(body, JSON, status)


def too_large_error(what: str, limit_bytes: int) -> ProgrammingError:
    """Return the error for input beyond a limit."""
    return ProgrammingError(
        f"{what} exceeds the limit of {limit_bytes:,} bytes", sqlstate="54000", hint="Send smaller requests."
    )
