"""The continuity check ensures that the publisher's WAL continues what the mirror has applied."""

from __future__ import annotations

import time

from ...catalog.subscriptions import Subscription
from ...errors import NotSupportedError, ProgrammingError
from . import pgoutput, source
from .connection import Connection
from .origins import Origin
from .source import SlotState

ALL_TABLES = -1
"""This is the `failed_oid` of a subscription that a `GapError` has stopped."""


class GapError(ProgrammingError):
    """Changes are missing, or applied ones no longer exist. A new copy could erase what only the mirror still has."""

    def __init__(self, subscription: Subscription, message: str) -> None:
        hint = (
            "If the connection leads to the wrong server or database, correct it. Otherwise run ALTER SUBSCRIPTION"
            f" {subscription.name} REFRESH PUBLICATION, which replaces the rows here by a new copy."
        )
        super().__init__(message, sqlstate="42704", hint=hint)


def check_slot(subscription: Subscription, state: SlotState, lsn: int) -> None:
    """Raise errors.Error unless the publisher's replication slot can resume at an LSN without a gap.

    It cannot if it is missing, invalidated, two-phase or already past the LSN, or the publisher was replaced or
    restored.
    """
    slot = f'replication slot "{subscription.slot}"'
    check_is_one_phase(subscription.slot, state)
    if state.confirmed_lsn is None:
        raise GapError(subscription, f"{slot} does not exist in the published database")
    if state.is_lost:
        raise GapError(subscription, f"{slot} was invalidated, for example by max_slot_wal_keep_size")
    if subscription.system_id not in ("", state.system_id):
        raise GapError(subscription, "the publisher was replaced by another database system")
    if state.wal_lsn < lsn and not state.is_in_recovery:
        raise _publisher_restored_error(subscription)
    if state.confirmed_lsn > lsn:
        raise GapError(
            subscription, f"{slot} was advanced by another consumer, or this database is an older copy"
        )


def check_is_one_phase(slot: str, state: SlotState) -> None:
    """Raise NotSupportedError for a slot that sends prepared transactions, which may still be rolled back."""
    if state.is_two_phase:
        raise NotSupportedError(
            f'replication slot "{slot}" decodes two-phase transactions', hint="Use a slot without two_phase."
        )


def check_history(
    connection: Connection, subscription: Subscription, state: SlotState, origin: Origin
) -> None:
    """Raise GapError if the last applied transaction is no longer in the publisher's WAL, by streaming it again.

    This is checked only if the slot is behind the mirror, as after a crash of the publisher, but also after a restore
    that has since written more WAL.
    """
    confirmed, last = state.confirmed_lsn or 0, origin.last_commit
    if last is None or confirmed >= origin.lsn:
        return
    expected = [last] if last.commit_lsn >= confirmed else []
    for messages in source.stream(connection, subscription.slot, subscription.publications, last.commit_lsn):
        connection.put(pgoutput.status_update(0, 0, time.time_ns() // 1000))
        for message in (pgoutput.decode(bytes(data)) for data in messages):
            if isinstance(message, pgoutput.Begin | pgoutput.Keepalive) and message[0] >= origin.lsn:
                if expected:
                    raise _publisher_restored_error(subscription)
                return
            if isinstance(message, pgoutput.Begin) and (not expected or message != expected.pop()):
                raise _publisher_restored_error(subscription)


def _publisher_restored_error(subscription: Subscription) -> GapError:
    """Return the error for a publisher that was restored to a state before the mirror's."""
    return GapError(subscription, "the publisher was restored to an earlier state")
