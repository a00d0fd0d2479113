"""An idempotency key is a row that commits with the write of its request, and has that write's row count.

A repetition waits for the lock of that row, on whichever node it arrives, even if the first request is in doubt.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from hashlib import sha256
from uuid import UUID

from ... import crashpoints
from ...catalog.sources import ANSWER_REQUEST, CLAIM_REQUEST, INGEST_SCHEMA, READ_REQUEST, REQUEST_STATEMENTS
from ...errors import Error, IntegrityError, ProgrammingError, SerializationError
from ...parser.lexer import significant
from ...types import fold
from ..sessions import LocalSession
from .state import create_table, transaction


def write_once(session: LocalSession, key: str, digest: bytes, write: Callable[[], int]) -> tuple[int, bool]:
    """Call `write` unless the user has used a key. Return the first count, and whether this call was a repetition.

    `digest` identifies the request's content. Raises errors.Error, after which the request can be repeated.
    """
    context = session.context
    create_table(context.gateway, "requests")
    secret = repr((context.gateway.catalog.database_id, context.client.identity, key))
    id_, content = UUID(bytes=sha256(secret.encode()).digest()[:16]), UUID(bytes=digest[:16])
    with transaction(session):
        if not session.execute(CLAIM_REQUEST, [id_, content], written=CLAIM_REQUEST).rowcount:
            return _first_count(session, id_, content), True
        count = write()
        session.execute(ANSWER_REQUEST, [id_, count], written=ANSWER_REQUEST)
    crashpoints.reach("request-committed")
    return count, False


def check_client_statement(session: LocalSession, sql: str) -> None:
    """Raise ProgrammingError (42501) if a client has sent one of the statements that `write_once` may run for it.

    Only the node that has received a request can tell the two apart.
    """
    context, texts = session.context, [sql]
    if "requests" not in fold(sql) or context.gateway.access.is_unrestricted(context.client):
        return
    with suppress(Error):  # Running it reports that.
        texts.append(context.frontend.translate_nested(sql))
    if not set(map(_words, REQUEST_STATEMENTS)).isdisjoint(map(_words, texts)):
        raise ProgrammingError(f"permission denied for table {INGEST_SCHEMA}.requests", sqlstate="42501")


def _words(sql: str) -> tuple[str, ...]:
    """Return the folded tokens of a statement."""
    return tuple(fold(lexeme.identifier) for lexeme in significant(sql) if lexeme.text != ";")


def _first_count(session: LocalSession, id_: UUID, content: UUID) -> int:
    """Return the count of the request that has used a key. Raises errors.Error if that had other content."""
    for first_content, count in session.execute(READ_REQUEST, [id_], written=READ_REQUEST).fetchall():
        if first_content == content and count is not None:
            return int(count)
        raise IntegrityError(
            "the Idempotency-Key was used for a different request",
            sqlstate="23505",
            hint="Repeat a request unchanged, and give each other request a new key.",
        )
    raise SerializationError("the Idempotency-Key has just expired")
