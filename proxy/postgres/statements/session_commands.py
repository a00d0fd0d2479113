"""Session commands cover DISCARD, DEALLOCATE and LISTEN, and warn of a misplaced BEGIN, COMMIT or ROLLBACK."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from duckraft.engine.errors import Notice, NotSupportedError, ProgrammingError
from duckraft.engine.parser.api import Words, cached_by_text
from duckraft.engine.postgres.api import (
    NoticeOnly,
    SettingChange,
    Statement,
    discard_all,
    discard_sequences,
    discard_temporaries,
)
from duckraft.engine.types import fold, quote_identifier

if TYPE_CHECKING:
    from ..state import ClientState


_NO_TRANSACTION_WARNING = Notice("there is no transaction in progress", sqlstate="25P01", severity="WARNING")


def find_transaction(state: ClientState, sql: str, *, is_implicit: bool) -> Statement | None:
    """Return a statement that handles BEGIN inside a transaction or COMMIT or ROLLBACK outside one, or else None.

    PostgreSQL only warns in these cases. `is_implicit` means that the client did not begin the open transaction; BEGIN
    then makes it explicit. Raises ProgrammingError for savepoints in an implicit transaction, and OperationalError
    25P02.
    """
    verb, is_rollback_to, is_bare = _first_words(sql)
    if is_implicit and (verb in ("SAVEPOINT", "RELEASE") or is_rollback_to):
        word = "ROLLBACK TO" if verb == "ROLLBACK" else verb
        raise ProgrammingError(f"{word} can only be used in transaction blocks", sqlstate="25P01")
    if not is_bare and (verb != "PREPARE" or state.in_transaction):
        return None
    begins = verb in ("BEGIN", "START")
    if is_implicit and begins:
        return SettingChange("BEGIN", state.check_usable)
    if is_implicit:
        state.add_notice(_NO_TRANSACTION_WARNING)
        return None
    if state.in_transaction == begins:
        if begins:
            state.check_usable()
            already = Notice(
                "there is already a transaction in progress", sqlstate="25001", severity="WARNING"
            )
            return NoticeOnly(state, "BEGIN", already)
        return NoticeOnly(
            state, "COMMIT" if verb in ("COMMIT", "END") else "ROLLBACK", _NO_TRANSACTION_WARNING
        )
    return None


@cached_by_text
def _first_words(sql: str) -> tuple[str, bool, bool]:
    """Return a transaction statement's first keyword, whether TO follows it, and whether nothing does."""
    words = Words(sql, "")
    verb = words.name().upper()
    words.take_one("TRANSACTION", "WORK")
    is_bare = words.at_end
    return verb, words.take("TO"), is_bare


def begins_or_ends(sql: str) -> bool:
    """Return whether a statement begins or ends a transaction, so that no implicit one remains after it."""
    return _first_words(sql)[0] in ("BEGIN", "START", "COMMIT", "END", "ROLLBACK", "ABORT", "PREPARE")


def find_discard(state: ClientState, sql: str) -> Statement:
    """Parse DISCARD ALL, PLANS, SEQUENCES or TEMP into an executable statement. Raises ProgrammingError.

    Discarding plans is a no-op.
    """
    words = Words(sql, "DISCARD ALL | PLANS | SEQUENCES | TEMP | TEMPORARY")
    words.expect("DISCARD")
    what = words.take_one("ALL", "PLANS", "SEQUENCES", "TEMP", "TEMPORARY")
    if what is None:
        raise words.error()
    words.finish()
    do: dict[str, Callable[[], None]] = {
        "ALL": lambda: _discard_all(state),
        "SEQUENCES": lambda: discard_sequences(state),
        "TEMP": lambda: discard_temporaries(state),
        "TEMPORARY": lambda: discard_temporaries(state),
    }
    return SettingChange(
        f"DISCARD {'TEMP' if what == 'TEMPORARY' else what}", do.get(what, state.check_usable)
    )


def find_deallocate(state: ClientState, sql: str) -> Statement | None:
    """Parse DEALLOCATE into a statement that drops all prepared statements, or one made by a Parse message.

    Return None for any other name, which the engine handles.
    """
    words = Words(sql, "DEALLOCATE [PREPARE] name, or DEALLOCATE ALL")
    words.expect("DEALLOCATE")
    words.take("PREPARE")
    if words.take("ALL"):
        words.finish()
        return SettingChange("DEALLOCATE ALL", lambda: deallocate_all(state))
    if words.at_end:
        raise words.error()
    lexeme = words.next
    name = words.name()
    folded = name if lexeme is not None and lexeme.text.startswith('"') else fold(name)
    words.finish()
    if folded not in state.statements:
        return None
    return SettingChange("DEALLOCATE", lambda: _deallocate(state, folded))


def find_listen(state: ClientState, sql: str) -> Statement:
    """Return a no-op for UNLISTEN. Raises NotSupportedError for LISTEN and NOTIFY."""
    verb = Words(sql, "").name().upper()
    if verb == "UNLISTEN":
        return SettingChange("UNLISTEN", state.check_usable)
    raise NotSupportedError(
        f"{verb} is not supported", hint="Poll a table for new rows, or use a message queue."
    )


def deallocate_all(state: ClientState) -> None:
    """Deallocate all statements prepared through the protocol or by PREPARE. Raises errors.Error."""
    state.check_usable()
    state.statements.clear()
    for name in list(state.session.context.session.prepared):
        state.session.execute(f"DEALLOCATE {quote_identifier(name)}").close()


def _deallocate(state: ClientState, name: str) -> None:
    """Drop one protocol-level prepared statement. Raises OperationalError (25P02) in a failed transaction."""
    state.check_usable()
    state.statements.pop(name, None)


def _discard_all(state: ClientState) -> None:
    """Run DISCARD ALL: close the cursors and prepared statements, and discard the session's state."""
    state.check_usable()
    if state.in_transaction:
        raise ProgrammingError("DISCARD ALL cannot run inside a transaction block", sqlstate="25001")
    state.cursors.close_all()
    deallocate_all(state)
    discard_all(state)
