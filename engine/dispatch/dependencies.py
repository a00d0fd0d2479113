"""Emulates the settings `enable_view_dependencies` and `enable_macro_dependencies`.

They prevent dropping or renaming an object that a view or macro references. While a setting is on, it covers all views
or macros of the database, whenever they were created, and applies to the statements of this node's clients.
"""

from __future__ import annotations

from collections.abc import Callable

from ..adapter.query_references import Mention
from ..catalog.objects import Definition
from ..dml.subtransactions import atomic_block
from ..errors import ProgrammingError
from ..executor.context import Context
from ..executor.settings import emulated_settings
from ..gateway.results.result import Result
from ..gateway.schema.fixed_names import ParsedDefinition, parse_definitions
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..types import fold, quote_identifier

_SETTINGS = {
    "VIEW": "enable_view_dependencies",
    "MACRO": "enable_macro_dependencies",
    "MACRO TABLE": "enable_macro_dependencies",
}
_REFERENCE_KINDS = {
    "TABLE": "relation",
    "VIEW": "relation",
    "MACRO": "function",
    "FUNCTION": "function",
    "TYPE": "type",
}
_Key = tuple[str, str, str]
"""A key has the kind of a reference, a schema and a name, in lowercase."""


def are_enforced(context: Context) -> bool:
    """Return whether view or macro dependencies are enforced for this session."""
    return not context.client.node and any(
        emulated_settings.is_on(context, name) for name in _SETTINGS.values()
    )


def run_checking_dependents(context: Context, statement: Statement, run: Callable[[], Result]) -> Result:
    """Run a statement unless it would break dependent objects. With CASCADE, drop them first. Raises errors.Error."""
    is_drop = statement.kind is StatementKind.DROP or statement.or_replace
    is_alter = statement.kind is StatementKind.ALTER and not {"ADD", "DEFAULT"} & statement.keywords
    sort = _REFERENCE_KINDS.get(statement.target_kind.partition(" ")[0])
    if not (is_drop or is_alter) or sort is None or statement.is_temporary:
        return run()
    names = statement.listed_names or ([statement.target] if statement.target else [])
    names = [name for name in names if len(name) > 1 or fold(name[0]) not in context.temporaries.names]
    dependents = _dependents(context, {_key(context, sort, name, "main") for name in names})
    if not dependents:
        return run()
    if not statement.cascades:
        verb = "drop" if is_drop else "alter"
        raise ProgrammingError(
            f'Cannot {verb} entry "{names[0][-1]}" because there are entries that depend on it.',
            sqlstate="2BP01",
            detail="\n".join(
                f'{dependent.kind.lower()} "{dependent.name}" depends on it.' for dependent in dependents
            ),
            hint="Drop them first, or use DROP … CASCADE.",
        )
    with atomic_block(context):
        for dependent in reversed(dependents):
            context.run(
                f"DROP {dependent.kind} {quote_identifier(dependent.schema)}.{quote_identifier(dependent.name)}"
            )
        return run()


def _dependents(context: Context, dropped: set[_Key]) -> list[Definition]:
    """Return the views and macros that reference any object in `dropped`, directly or transitively."""
    definitions = [
        definition
        for definition in context.gateway.catalog.definitions
        if definition.kind in _SETTINGS and emulated_settings.is_on(context, _SETTINGS[definition.kind])
    ]
    with context.gateway.internal_connection() as connection:
        others = [
            parsed
            for parsed in parse_definitions(connection, definitions)
            if _key_of(parsed.definition) not in dropped
        ]
    found: list[Definition] = []
    while more := [parsed.definition for parsed in others if dropped & _referenced_keys(context, parsed)]:
        found += more
        dropped = set(map(_key_of, more))
        others = [parsed for parsed in others if parsed.definition not in more]
    return found


def _referenced_keys(context: Context, known: ParsedDefinition) -> set[_Key]:
    """Return the keys of all objects that a view or macro references."""
    return {_resolve(context, mention, known.schema) for body in known.mentions for mention in body}


def _resolve(context: Context, mention: Mention, schema: str) -> _Key:
    """Resolve a reference in `schema`, or else in `main`."""
    catalog = context.gateway.catalog
    in_schema = _key(context, mention.kind, mention.name, schema)
    exists = (mention.kind == "relation" and in_schema[1:] in {*catalog.tables, *catalog.grouped}) or any(
        _key_of(definition) == in_schema for definition in catalog.definitions
    )
    return in_schema if exists else _key(context, mention.kind, mention.name, "main")


def _key(context: Context, sort: str, name: tuple[str, ...], schema: str) -> _Key:
    """Return the lowercase (kind, schema, name) key of a name, using `schema` if it is unqualified."""
    if context.gateway.is_elsewhere(name):
        return sort, "", fold(".".join(name))
    schema, last = context.gateway.schema_and_name(name) if len(name) > 1 else (schema, name[0])
    return sort, fold(schema), fold(last)


def _key_of(definition: Definition) -> _Key:
    """Return the key by which references identify a view or macro."""
    kind, schema, name = definition.key
    return _REFERENCE_KINDS.get(kind.split()[0], kind), schema, name
