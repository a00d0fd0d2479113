"""Triggers, which the catalog keeps among its definitions.

Promises: they follow from a catalog and nothing else. One whose table is gone, or something that its body needs, is no
trigger any more, though a crash may have left its definition.
Leaves to others: making and dropping them (`commands/ddl/triggers.py`), firing them (`executor/dml/triggers.py`).
"""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache

from ..access.roles import RELATION, Object
from ..errors import InternalError
from ..lazy import dataclass
from ..parser.triggers import TriggerParts, parse_trigger
from ..types import quote_identifier
from .model import Catalog, Definition

TRIGGER = "TRIGGER"
"""The kind of their definitions."""


@dataclass(frozen=True, slots=True)
class Trigger:
    """What the catalog keeps of one, and what its text says."""

    definition: Definition
    parts: TriggerParts

    @property
    def table(self) -> Object:
        """Whose changes fire it."""
        return (RELATION, self.definition.schema.lower(), self.parts.table[-1].lower())

    def __str__(self) -> str:
        return f'trigger "{self.parts.name}" on table "{self.parts.table[-1]}"'


def kept_name(trigger: str, table: str) -> str:
    """The name of a trigger's definition: two tables may have triggers of one name."""
    return f"{quote_identifier(trigger)} ON {quote_identifier(table)}"


def triggers_of(catalog: Catalog) -> list[Trigger]:
    """All triggers, in the order in which they were made."""
    kept = [_trigger(one) for one in catalog.definitions if one.kind == TRIGGER]
    objects = catalog.objects() if kept else frozenset()
    return [one for one in kept if one.table in objects and objects.issuperset(one.definition.needs)]


def with_triggers(catalog: Catalog, triggers: list[Trigger]) -> Catalog:
    """A catalog with just these triggers, one version up; the same one if it has them."""
    wanted = [one.definition for one in triggers]
    if {one for one in catalog.definitions if one.kind == TRIGGER} == set(wanted):
        return catalog
    others = [one for one in catalog.definitions if one.kind != TRIGGER]
    return replace(catalog.next_version(), definitions=(*others, *wanted))


@lru_cache(maxsize=1024)
def _trigger(definition: Definition) -> Trigger:
    parts = parse_trigger(definition.sql)
    if parts is None:
        raise InternalError(f"the catalog has a trigger that cannot be read: {definition.sql}")
    return Trigger(definition, parts)
