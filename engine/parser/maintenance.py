"""CHECKPOINT, VACUUM, ANALYZE and OPTIMIZE TABLE share a parser. DuckDB checks the syntax of all but the last."""

from __future__ import annotations

from ..lazy import dataclass
from ..types import fold
from .lexer import first_word
from .names import name_at
from .words import Words

_OPTIONS = ("ANALYZE", "ANALYSE", "FULL", "VERBOSE")


@dataclass(frozen=True, slots=True)
class Maintenance:
    """`Maintenance` holds the verb and target of a maintenance statement."""

    verb: str
    """FORCE CHECKPOINT and CALL checkpoint() count as CHECKPOINT."""
    table: tuple[str, ...] = ()
    position: int | None = None
    """This is the position of the table name."""
    database: str | None = None
    """If the target is a whole database, this is its lowercase name, or empty for the current database."""


def parse_maintenance(text: str) -> Maintenance | None:
    """Parse the verb and target of a CHECKPOINT, VACUUM, ANALYZE or OPTIMIZE, or return None for other statements.

    Raises ProgrammingError (42601).
    """
    if (verb := first_word(text)) not in (
        "CHECKPOINT",
        "FORCE",
        "CALL",
        "VACUUM",
        "ANALYZE",
        "ANALYSE",
        "OPTIMIZE",
    ):
        return None
    words = Words(text, "OPTIMIZE TABLE name")
    if verb in ("CHECKPOINT", "FORCE", "CALL"):
        return _checkpoint([fold(lexeme.value) for lexeme in words.lexemes])
    words.expect(verb)
    if verb == "OPTIMIZE":
        words.expect("TABLE")
        position, name = words.position, words.qualified_name()
        words.finish()
        return Maintenance(verb, name, position)
    while words.take_one(*_OPTIONS):
        pass
    name, _ = name_at(words.lexemes, words.index) or ((), 0)
    return Maintenance(verb, name, words.position, "" if words.at_end else None)


def _checkpoint(words: list[str]) -> Maintenance | None:
    """Parse [FORCE] CHECKPOINT or CALL [force_]checkpoint() with its database, or return None for anything else."""
    match words:
        case (
            ["checkpoint", *name]
            | ["force", "checkpoint", *name]
            | ["call", "checkpoint" | "force_checkpoint", "(", *name, ")"]
        ):
            return Maintenance("CHECKPOINT", database=" ".join(name))
    return None
