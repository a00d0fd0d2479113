"""The catalog stores triggers among its definitions, where they are read and updated.

Triggers are derived from the catalog alone. A trigger whose table or dependency is gone is ignored, though a crash may
have left its definition. `ddl/triggers.py` creates and drops triggers, and `dml/triggers.py` fires
them.
"""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache

from ..access.roles import RELATION, Object
from ..errors import InternalError
from ..lazy import dataclass
from ..parser.triggers import TriggerParts, parse_trigger
from ..types import fold, quote_identifier
from .model import Catalog
from .objects import Definition

TRIGGER = "TRIGGER"
"""This is the `Definition.kind` of a trigger."""


@dataclass(frozen=True, slots=True)
class Trigger:
    """A `Trigger` pairs the catalog's definition with its parsed text."""

    definition: Definition
    parts: TriggerParts

    @property
    def table(self) -> Object:
        """Return the table whose writes fire the trigger."""
        return (RELATION, fold(self.definition.schema), fold(self.parts.table[-1]))

    def __str__(self) -> str:
        return f'trigger "{self.parts.name}" on table "{self.parts.table[-1]}"'


def trigger_catalog_name(trigger: str, table: str) -> str:
    """Return a trigger's catalog name, which includes the table because trigger names are unique only per table."""
    return f"{quote_identifier(trigger)} ON {quote_identifier(table)}"


def triggers_of(catalog: Catalog) -> list[Trigger]:
    """Return the catalog's triggers whose table and dependencies still exist, in order of creation."""
    stored = [_trigger(definition) for definition in catalog.definitions if definition.kind == TRIGGER]
    objects = catalog.objects() if stored else frozenset()
    return [
        trigger
        for trigger in stored
        if trigger.table in objects and objects.issuperset(trigger.definition.needs)
    ]


def with_triggers(catalog: Catalog, triggers: list[Trigger]) -> Catalog:
    """Return the next catalog version with exactly these triggers, or the same catalog if nothing changes."""
    wanted = [trigger.definition for trigger in triggers]
    if {definition for definition in catalog.definitions if definition.kind == TRIGGER} == set(wanted):
        return catalog
    others = [definition for definition in catalog.definitions if definition.kind != TRIGGER]
    return replace(catalog.next_version(), definitions=(*others, *wanted))


@lru_cache(maxsize=1024)
def _trigger(definition: Definition) -> Trigger:
    """Parse a catalog definition into a `Trigger`, with caching. Raises InternalError if it is unreadable."""
    parts = parse_trigger(definition.sql)
    if parts is None:
        raise InternalError(f"the catalog has a trigger that cannot be read: {definition.sql}")
    return Trigger(definition, parts)
