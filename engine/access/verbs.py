"""What statements are, told by their first words, however these are misspelt.

Promises: in doubt a statement is one that may carry secrets.
"""

from __future__ import annotations

from .harmless import words

SETTING = frozenset({"SET", "PRAGMA", "CALL"})
WITH_PATH = frozenset({"ATTACH", "EXPORT", "IMPORT", "INSTALL", "LOAD"})
DEFINING = frozenset({"CREATE", "ALTER"})
OF_DATA = words(
    """
    SELECT FROM VALUES WITH INSERT UPDATE DELETE MERGE TABLE TRUNCATE PIVOT UNPIVOT EXECUTE DEALLOCATE DECLARE FETCH
    CLOSE MOVE BEGIN START COMMIT END ROLLBACK ABORT SAVEPOINT RELEASE HOLD SHOW DESCRIBE DESC SUMMARIZE CHECKPOINT
    FORCE ANALYZE VACUUM USE DROP DETACH COMMENT GRANT REVOKE RESET LOCK UNLOCK HELP KILL CANCEL TERMINATE PAUSE RESUME
    RELOAD SHUTDOWN FAILOVER DRAIN REMOVE CHECK REPAIR SILENCE TEST SPLIT REBALANCE CONFIRM REVERSE WAIT RESHARD
    BACKUP VERIFY RESTORE SUBSCRIBE PROMOTE REWRITE OPTIMIZE
    """
)
"""First words of statements whose values are data, or names."""
GUARDED = SETTING | WITH_PATH | DEFINING | {"COPY"}
"""Those of statements that may carry secrets."""

MODIFIERS = words("OR REPLACE TEMP TEMPORARY PERSISTENT LOCAL UNIQUE RECURSIVE IF NOT EXISTS")
"""What may stand between CREATE and a name, besides what it is about."""
DATA_OBJECTS = frozenset(
    {"TABLE", "VIEW", "INDEX", "SEQUENCE", "MACRO", "FUNCTION", "TYPE", "SCHEMA", "TRIGGER"}
)
OBJECTS = frozenset({"USER", "ROLE", "GROUP", "SECRET", "SYSTEM", "SERVER", "ALERT", "NODE", "DATABASE"})
"""What CREATE and ALTER may be about: with data alone, and with what may be a secret."""
SCOPES = frozenset({"GLOBAL", "SESSION", "LOCAL", "VARIABLE", "CLUSTER", "PERSIST", "PERSISTENT"})
"""What may stand between SET and a name."""


def meant(word: str) -> str:
    """The verb that a word is or is most like, in doubt one that may carry a secret; itself if it is like none."""
    if word in GUARDED or word in OF_DATA or word in OBJECTS | SCOPES | MODIFIERS:
        return word
    guarded, likeness = _nearest(word, GUARDED)
    if sorted(word) == sorted(guarded):
        return guarded
    of_data, likeness_of_data = _nearest(word, OF_DATA)
    if likeness_of_data > max(likeness, 0.75) or sorted(word) == sorted(of_data):
        return of_data
    return guarded if likeness > 0.6 else word


def _nearest(word: str, known: frozenset[str]) -> tuple[str, float]:
    """The known word that a word is most like, and how much it is, up to 1."""
    from difflib import SequenceMatcher  # Late: seldom is one misspelt.

    found = ((SequenceMatcher(None, word, other).ratio(), other) for other in known)
    likeness, other = max(found)
    return other, likeness


def is_about_data(word: str) -> bool:
    """Whether CREATE and ALTER are about something without secrets, if this word is behind them."""
    if word in DATA_OBJECTS | OBJECTS:
        return word in DATA_OBJECTS
    likeness = _nearest(word, DATA_OBJECTS)[1]
    return likeness > max(_nearest(word, OBJECTS)[1], 0.6)
