"""Masking classifies statements by their first words, even if those are misspelled.

When in doubt, masking assumes that a statement may contain secrets.
"""

from __future__ import annotations

from .allowlist import words

SETTING = frozenset({"SET", "PRAGMA", "CALL"})
WITH_PATH = frozenset({"ATTACH", "EXPORT", "IMPORT", "INSTALL", "LOAD"})
DDL_VERBS = frozenset({"CREATE", "ALTER"})
DATA_VERBS = words(
    """
    SELECT FROM VALUES WITH INSERT UPDATE DELETE MERGE TABLE TRUNCATE PIVOT UNPIVOT EXECUTE DEALLOCATE DECLARE FETCH
    CLOSE MOVE BEGIN START COMMIT END ROLLBACK ABORT SAVEPOINT RELEASE HOLD SHOW DESCRIBE DESC SUMMARIZE CHECKPOINT
    FORCE ANALYZE VACUUM USE DROP DETACH COMMENT GRANT REVOKE RESET LOCK UNLOCK HELP KILL CANCEL TERMINATE PAUSE RESUME
    RELOAD SHUTDOWN FAILOVER DRAIN REMOVE CHECK REPAIR SILENCE TEST SPLIT REBALANCE CONFIRM REVERSE WAIT RESHARD
    BACKUP VERIFY RESTORE SUBSCRIBE PROMOTE REWRITE OPTIMIZE REFRESH
    """
)
"""These verbs start statements whose values are only data or names."""
SENSITIVE_VERBS = SETTING | WITH_PATH | DDL_VERBS | {"COPY"}
"""These verbs start statements that may contain secrets."""

MODIFIERS = words("OR REPLACE TEMP TEMPORARY PERSISTENT LOCAL UNIQUE SECURE RECURSIVE IF NOT EXISTS")
"""These words may appear between CREATE and a name, in addition to the object type."""
DATA_OBJECTS = frozenset(
    {"TABLE", "VIEW", "INDEX", "SEQUENCE", "MACRO", "FUNCTION", "TYPE", "SCHEMA", "TRIGGER"}
)
OBJECTS = frozenset({"USER", "ROLE", "GROUP", "SECRET", "SYSTEM", "SERVER", "ALERT", "NODE", "DATABASE"})
"""DDL on these object types may contain secrets, unlike DDL on `DATA_OBJECTS`."""
SCOPES = frozenset({"GLOBAL", "SESSION", "LOCAL", "VARIABLE", "CLUSTER", "PERSIST", "PERSISTENT"})
"""These words may appear between SET and a name."""


def closest_verb(word: str) -> str:
    """Correct a misspelled SQL verb to the most similar known one, or return it unchanged if none is close.

    Verbs of statements that may contain secrets are preferred.
    """
    if word in SENSITIVE_VERBS or word in DATA_VERBS or word in OBJECTS | SCOPES | MODIFIERS:
        return word
    guarded, similarity = _nearest(word, SENSITIVE_VERBS)
    if sorted(word) == sorted(guarded):
        return guarded
    data_verb, data_similarity = _nearest(word, DATA_VERBS)
    if data_similarity > max(similarity, 0.75) or sorted(word) == sorted(data_verb):
        return data_verb
    return guarded if similarity > 0.6 else word


def _nearest(word: str, known: frozenset[str]) -> tuple[str, float]:
    """Return the known word that is most similar to `word`, and the similarity from 0 to 1."""
    from difflib import SequenceMatcher  # Imported lazily: misspellings are rare.

    found = ((SequenceMatcher(None, word, other).ratio(), other) for other in known)
    similarity, other = max(found)
    return other, similarity


def is_data_object(word: str) -> bool:
    """Return whether the word after CREATE or ALTER names an object type that has no secrets."""
    if word in DATA_OBJECTS | OBJECTS:
        return word in DATA_OBJECTS
    similarity = _nearest(word, DATA_OBJECTS)[1]
    return similarity > max(_nearest(word, OBJECTS)[1], 0.6)
