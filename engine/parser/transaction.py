"""The transaction parser reads the control statements that `commands/transactions.py` executes.

It covers BEGIN, COMMIT, ROLLBACK, savepoints, SET TRANSACTION, SET CONSTRAINTS, prepared transactions and HOLD. As in
PostgreSQL and DuckDB, WORK and TRANSACTION are noise words, and commas may separate modes. Syntax errors raise
ProgrammingError with a position.
"""

from __future__ import annotations

from dataclasses import replace

from ..errors import ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .isolation import LEVELS, Isolation
from .text_cache import cached_by_text
from .words import Words


@dataclass(frozen=True, slots=True)
class Modes:
    """These are a transaction's modes. None means the session's default."""

    isolation: Isolation | None = None
    read_only: bool | None = None
    deferrable: bool | None = None


@dataclass(frozen=True, slots=True)
class Begin:
    """This is BEGIN or START TRANSACTION."""

    modes: Modes


@dataclass(frozen=True, slots=True)
class Commit:
    """This is COMMIT or END. `chain` immediately starts a new transaction with the same modes."""

    chain: bool


@dataclass(frozen=True, slots=True)
class Rollback:
    """This is ROLLBACK or ABORT. `chain` immediately starts a new transaction with the same modes."""

    chain: bool


@dataclass(frozen=True, slots=True)
class Savepoint:
    """This is SAVEPOINT name. Savepoint names are case-folded like all other names."""

    name: str


@dataclass(frozen=True, slots=True)
class Release:
    """This is RELEASE [SAVEPOINT] name."""

    name: str


@dataclass(frozen=True, slots=True)
class RollbackTo:
    """This is ROLLBACK TO [SAVEPOINT] name."""

    name: str


@dataclass(frozen=True, slots=True)
class SetTransaction:
    """SET TRANSACTION sets the modes of the open transaction."""

    modes: Modes


@dataclass(frozen=True, slots=True)
class SetSession:
    """SET SESSION CHARACTERISTICS AS TRANSACTION sets the modes of the session's future transactions."""

    modes: Modes


@dataclass(frozen=True, slots=True)
class SetConstraints:
    """SET CONSTRAINTS sets when the open transaction checks constraints. `names` are folded, and empty for ALL."""

    names: tuple[str, ...]
    deferred: bool


@dataclass(frozen=True, slots=True)
class Prepare:
    """This is PREPARE TRANSACTION 'name'."""

    name: str


@dataclass(frozen=True, slots=True)
class EndPrepared:
    """This is COMMIT PREPARED 'name' or ROLLBACK PREPARED 'name'."""

    name: str
    commits: bool


@dataclass(frozen=True, slots=True)
class HoldCommits:
    """HOLD COMMITS FOR n MILLISECONDS pauses commits. A duration of 0 resumes them."""

    duration_ms: int


@dataclass(frozen=True, slots=True)
class HoldSnapshot:
    """This is HOLD SNAPSHOT [OFF]."""

    is_on: bool


TransactionStatement = (
    Begin
    | Commit
    | Rollback
    | Savepoint
    | Release
    | RollbackTo
    | SetTransaction
    | SetSession
    | SetConstraints
    | Prepare
    | EndPrepared
    | HoldCommits
    | HoldSnapshot
)

MAX_HOLD_MS = 4000

_MODES = (
    "The modes are ISOLATION LEVEL READ UNCOMMITTED | READ COMMITTED | REPEATABLE READ | SERIALIZABLE,"
    " READ ONLY, READ WRITE, [NOT] DEFERRABLE."
)
_USAGE = {
    "BEGIN": f"BEGIN [TRANSACTION] [mode, …]. {_MODES}",
    "START": f"START TRANSACTION [mode, …]. {_MODES}",
    "SET": f"SET TRANSACTION mode, …, or SET SESSION CHARACTERISTICS AS TRANSACTION mode, …. {_MODES}",
    "COMMIT": "COMMIT [TRANSACTION] [AND [NO] CHAIN], or COMMIT PREPARED 'name'",
    "END": "END [TRANSACTION] [AND [NO] CHAIN]",
    "ROLLBACK": "ROLLBACK [TRANSACTION] [AND [NO] CHAIN], ROLLBACK TO [SAVEPOINT] name, or ROLLBACK PREPARED 'name'",
    "ABORT": "ABORT [TRANSACTION] [AND [NO] CHAIN]",
    "SAVEPOINT": "SAVEPOINT name",
    "RELEASE": "RELEASE [SAVEPOINT] name",
    "PREPARE": "PREPARE TRANSACTION 'name'",
    "HOLD": f"HOLD COMMITS FOR n MILLISECONDS (at most {MAX_HOLD_MS}; 0 resumes commits), or HOLD SNAPSHOT [OFF]",
}


@cached_by_text
def parse_transaction(text: str) -> TransactionStatement:
    """Parse a transaction control statement, such as BEGIN, COMMIT or SAVEPOINT. Raises ProgrammingError."""
    words = Words(text, "")
    verb = words.name().upper()
    words.usage = _USAGE.get(verb, "")
    statement = _statement(verb, words)
    words.finish()
    return statement


def _statement(verb: str, words: Words) -> TransactionStatement:
    """Parse the rest of a transaction control statement according to its first word, `verb`."""
    match verb:
        case "BEGIN":
            words.take_one("TRANSACTION", "WORK")
            return Begin(_modes(words))
        case "START":
            words.expect("TRANSACTION")
            return Begin(_modes(words))
        case "SET":
            return _set(words)
        case "SAVEPOINT":
            return Savepoint(words.name().lower())
        case "RELEASE":
            words.take("SAVEPOINT")
            return Release(fold(words.name()))
        case "PREPARE":
            words.expect("TRANSACTION")
            return Prepare(words.string())
        case "COMMIT" | "ROLLBACK" if words.take("PREPARED"):
            return EndPrepared(words.string(), commits=verb == "COMMIT")
        case "HOLD":
            return _hold(words)
        case "COMMIT" | "END":
            words.take_one("TRANSACTION", "WORK")
            return Commit(_chain(words))
        case "ROLLBACK" | "ABORT":
            words.take_one("TRANSACTION", "WORK")
            if verb == "ROLLBACK" and words.take("TO"):
                words.take("SAVEPOINT")
                return RollbackTo(fold(words.name()))
            return Rollback(_chain(words))
        case _:
            words.index = 0
            raise words.error()


def _hold(words: Words) -> HoldCommits | HoldSnapshot:
    """Parse the rest of HOLD SNAPSHOT [OFF], or of HOLD COMMITS FOR n MILLISECONDS with n up to `MAX_HOLD_MS`."""
    if words.take("SNAPSHOT"):
        return HoldSnapshot(is_on=not words.take("OFF"))
    words.expect("COMMITS", "FOR")
    number = words.value()
    if not number.isdecimal() or int(number) > MAX_HOLD_MS:
        words.index -= 1
        raise words.error()
    words.expect("MILLISECONDS")
    return HoldCommits(int(number))


def _set(words: Words) -> SetTransaction | SetSession | SetConstraints:
    """Parse the rest of a SET CONSTRAINTS, SET TRANSACTION or SET SESSION CHARACTERISTICS."""
    if words.take("CONSTRAINTS"):
        words.usage = "SET CONSTRAINTS ALL | name, … DEFERRED | IMMEDIATE"
        names: list[str] = []
        if not words.take("ALL"):
            names.append(fold(words.qualified_name()[-1]))
            while words.take(","):
                names.append(fold(words.qualified_name()[-1]))
        return SetConstraints(tuple(names), _one_of(words, "DEFERRED", "IMMEDIATE") == "DEFERRED")
    session = words.take("SESSION", "CHARACTERISTICS")
    if session:
        words.expect("AS")
    words.expect("TRANSACTION")
    if words.at_end:
        raise words.error()
    modes = _modes(words)
    return SetSession(modes) if session else SetTransaction(modes)


def _modes(words: Words) -> Modes:
    """Parse a transaction's isolation level, access mode and DEFERRABLE. Each may appear only once."""
    modes = Modes()
    seen: set[str] = set()
    while not words.at_end:
        position = words.position
        subject, modes = _with_mode(modes, words)
        if subject in seen:
            raise ProgrammingError(
                "conflicting or redundant options", sqlstate="42601", position=position, hint=_MODES
            )
        seen.add(subject)
        if words.take(",") and words.at_end:
            raise words.error()
    return modes


def _with_mode(modes: Modes, words: Words) -> tuple[str, Modes]:
    """Parse one transaction mode (isolation, READ ONLY/WRITE or DEFERRABLE); return its category and the new modes."""
    if words.take("ISOLATION"):
        words.expect("LEVEL")
        return "isolation", replace(modes, isolation=_level(words))
    if words.take("READ"):
        return "access", replace(modes, read_only=_one_of(words, "ONLY", "WRITE") == "ONLY")
    deferrable = not words.take("NOT")
    words.expect("DEFERRABLE")
    return "deferrable", replace(modes, deferrable=deferrable)


def _level(words: Words) -> Isolation:
    """Consume and return an isolation level, such as REPEATABLE READ. Raises ProgrammingError."""
    for names, level in LEVELS.items():
        if words.take(*names):
            return level
    raise words.error()


def _one_of(words: Words, *allowed: str) -> str:
    """Consume and return the next keyword, or raise a syntax error if it is not one of `allowed`."""
    found = words.take_one(*allowed)
    if found is None:
        raise words.error()
    return found


def _chain(words: Words) -> bool:
    """Consume an optional AND [NO] CHAIN, and return whether a new transaction is to start at once."""
    if not words.take("AND"):
        return False
    wanted = not words.take("NO")
    words.expect("CHAIN")
    return wanted
