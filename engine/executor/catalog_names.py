"""Tells from a statement's words alone whether it may name a relation or advance a sequence."""

from __future__ import annotations

import re

from ..catalog.model import Catalog
from ..gateway.catalog_cache import per_catalog_version
from ..gateway.gateway import Gateway
from ..lazy import dataclass
from ..parser.sequences import may_advance_sequence
from ..parser.text_cache import cached_by_text
from ..types import fold

_WORD = re.compile(r"\w+")


_MAKES_NAMES = re.compile(r"\bquery|serialized_sql")
"""`query`, `query_table` and `json_execute_serialized_sql` take strings that may be assembled at run time."""


@dataclass(frozen=True, slots=True)
class CatalogNames:
    """`CatalogNames` holds the lowercase object names of one catalog version.

    `drawing` names the views and macros that advance a sequence. `are_plain` says whether every name is a single word.
    """

    version: int
    relations: frozenset[str]
    drawing: frozenset[str]
    are_plain: bool

    @classmethod
    def of(cls, catalog: Catalog) -> CatalogNames:
        """Collect the names of a catalog's tables, views and macros, and which of them advance a sequence."""
        definitions = catalog.definitions
        relations = frozenset(
            [name for _, name in (*catalog.tables, *catalog.grouped)]
            + [
                fold(definition.name)
                for definition in definitions
                if definition.kind not in ("SCHEMA", "TYPE")
            ]
        )
        sequence_users: set[str] = set()
        while found := {
            fold(definition.name)
            for definition in definitions
            if fold(definition.name) not in sequence_users
            and (may_advance_sequence(definition.sql) or sequence_users & words_of(definition.sql))
        }:
            sequence_users |= found
        are_plain = all(_WORD.fullmatch(name) for name in relations)
        return cls(catalog.version, relations, frozenset(sequence_users), are_plain)

    def may_advance(self, sql: str) -> bool:
        """Return whether SQL may advance a sequence, directly or through a view or macro."""
        return may_advance_sequence(sql) or bool(self.drawing and self.drawing & words_of(sql))

    def may_occur_in(self, sql: str) -> bool:
        """Return whether a text may name a table, view or macro of the database."""
        return bool(self.relations) and (
            not self.are_plain
            or bool(words_of(sql) & self.relations)
            or _MAKES_NAMES.search(fold(sql)) is not None
        )


@cached_by_text
def words_of(text: str) -> frozenset[str]:
    """Return the set of lowercase words in a text, including those in strings and comments."""
    return frozenset(_WORD.findall(fold(text)))


@per_catalog_version
def catalog_names(gateway: Gateway) -> CatalogNames:
    """Return the names of the current catalog's tables, views and macros."""
    return CatalogNames.of(gateway.catalog)
