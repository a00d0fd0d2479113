"""Owners, grants, policies, options and subscriptions follow their objects when DDL creates, renames or drops those."""

from __future__ import annotations

from dataclasses import replace

from ..access.roles import COLUMN, NEW_SEQUENCES, NEW_TABLES, RELATION
from ..types import fold
from .model import Catalog


def with_dependents(catalog: Catalog, before: Catalog, creator: str = "") -> Catalog:
    """Return a new catalog whose owners, grants, options and subscriptions follow the DDL that produced it.

    `before` is its predecessor. A change that removes one object and adds another of the same kind is a rename. The
    role `creator` owns new objects and supplies their default privileges; it is empty if no statement created them.
    """
    access = catalog.access
    if not (
        access.owners
        or access.grants
        or access.row_security
        or creator
        or catalog.options
        or catalog.subscriptions
    ):
        return catalog
    columns = (one for one in access.grants if one[0].startswith(COLUMN))
    for key in {one[1:] for one in (*columns, *access.row_security)}:
        if (was := before.listed_table(*key)) and (now := catalog.listed_table(*key)):
            names = ([fold(column.name) for column in table.columns] for table in (was, now))
            access = access.with_columns((RELATION, *key), *names)
    old, new = before.objects(), catalog.objects()
    gone, added = old - new, new - old
    options = {key: one for key, one in catalog.options.items() if (RELATION, *key) not in gone}
    if len(gone) == len(added) == 1 and next(iter(gone))[0] == next(iter(added))[0]:
        options |= {next(iter(added))[1:]: catalog.options[key] for key in catalog.options.keys() - options}
        mirrors = tuple(one.with_renamed(min(gone)[1:], min(added)[2]) for one in catalog.subscriptions)
        return replace(
            catalog, access=access.with_renamed(*gone, *added), options=options, subscriptions=mirrors
        )
    access = access.without_objects(gone) if gone else access
    if creator and access.find(creator) is not None:
        access = access.with_owners(added, creator)
    for target in added if creator else ():
        kind = NEW_TABLES if catalog.sequence(*target[1:]) is None else NEW_SEQUENCES
        access = access.with_defaults(target, kind, creator) if target[0] == RELATION else access
    is_same = access == catalog.access and options == catalog.options
    return catalog if is_same else replace(catalog, access=access, options=options)
