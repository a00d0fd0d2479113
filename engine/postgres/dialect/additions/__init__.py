"""Emulation of PostgreSQL features that DuckDB lacks.

They are available to every client of the PostgreSQL protocol, in either dialect, and to every session in PostgreSQL's
dialect. The edits themselves are in `catalog_queries.py`, the catalog's contents in `pg_catalog`, and syntax that both
dialects accept with different meanings in `differences`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import partial
from types import MappingProxyType

from ....executor.context import Context
from ....gateway.services.databases import MAIN
from ....parser.declared_types import qualify_postgresql_types
from ....parser.dialect import Dialect
from ....parser.lexer import first_word, leading
from ....parser.value_lists import LONG_INSERT_LENGTH
from ....types import fold
from ...pg_catalog.layout import INFORMATION, SCHEMA
from ..operators.rewriter import with_operators
from .assignments import with_assignment_casts, with_quotients_cast, with_using
from .column_schemas import without_column_schemas
from .escapes import without_escapes
from .literals import with_normalized_literals, without_plain_rows
from .missing_types import STORED_AS_TEXT
from .postgraphile import FIRST_ALIAS, for_postgraphile
from .reserved_words import WORDS
from .set_operations import with_typed_branches
from .short_rows import with_column_lists
from .statement_forms import with_statement_forms

_NOTHING: Mapping[str, str] = MappingProxyType({})
_NEEDS_REWRITE = re.compile(
    r"pg_|information_schema|::\s*\"?(?:reg|oid|name|char|int2vector|cstring|xid|jsonb|varbit|_)|\bas\s+(?:reg|jsonb|varbit)"
    r"|\bbytea\b|\bpublic\b"
    r"|\b(?:version|to_reg\w+|set_config|current_(?:schemas?|setting|database|catalog|user|role)|session_user|format_type"
    r"|quote_\w+|has_\w+_privilege|(?:sh)?obj_description|col_description|inet_\w+|txid_current|getdatabaseencoding"
    r"|lastval|(?:statement|clock)_timestamp|acldefault|aclexplode|oidvectortypes)\b"
    r"|\)\s*\.\s*\*|::\s*[\w\"]+\.\"?_"
    rf"|(?:::|\.|\bas)\s*(?:{'|'.join(sorted(STORED_AS_TEXT))})\b"
    rf"|\b(?:{'|'.join(WORDS)})\s*[.]"
    r"|(?:::|\bas)\s*(?:numeric|dec|decimal|float)\b|\bcollate\s+\"default"
    r"|\}'\)*\s*::[^'$;]*\[|\b(?:any|all)\s*\(\s*e?'\{|\bdefault\s+'\{|\bunnest\s*\(.*,|\bduckraft\"?\s*\.[^.,;()]+\.",
    re.IGNORECASE | re.DOTALL,
)
"""A statement that does not match this pattern needs no catalog rewrite."""

_WITHOUT_COLUMNS = re.compile(r"select\s*(?:from\b|where\b|[);]|\Z)")
_GROUPS = re.compile(r"\bgroup\s+by\b", re.IGNORECASE)
_CATALOG_MARKERS = (SCHEMA, INFORMATION, "UINTEGER", "USMALLINT", "UBIGINT")
"""These are the schemas of the emulated catalog, and the types that represent OIDs and their vectors."""

_HINTS = (
    " as numeric",
    " as dec",
    " as float",
    "collate",
    "pg_",
    "information_schema",
    "::",
    "jsonb",
    "bytea",
    "varbit",
    "regclass",
    "regtype",
    "regproc",
    "regnamespace",
    "regrole",
    "public",
    "version",
    "set_config",
    "current_",
    "session_user",
    "format_type",
    "quote_",
    "_privilege",
    "_description",
    "inet_",
    "txid_",
    "getdatabaseencoding",
    "_timestamp",
    "lastval",
    "'{",
    "unnest",
    "duckraft",
    "acldefault",
    "aclexplode",
    "oidvectortypes",
    *(f"{fold(word)}." for word in WORDS),
)
"""These substrings are a prefilter for `_NEEDS_REWRITE`. The search takes a microsecond, a thirtieth of the regex."""


def translated(
    context: Context,
    sql: str,
    types: Mapping[str, str] = _NOTHING,
    values: Mapping[str, object] = _NOTHING,
) -> str:
    """Return `sql` with PostgreSQL-only features rewritten for DuckDB, and refresh the catalog tables that it reads.

    If nothing changes, the result is the string `sql` itself. `types` holds the known DuckDB types of parameters, by
    number or name. `values` holds their values; a caller that passes them must translate again for each run if
    `depends_on_values` is true. Raises errors.Error.
    """
    sql, verb = without_escapes(sql), first_word(sql)
    if verb in ("CREATE", "ALTER") and leading(sql, 2)[-1].upper == "POLICY":
        return sql  # Each of its conditions is translated as a query.
    if verb in ("CREATE", "ALTER") and any(lexeme.upper == "TABLE" for lexeme in leading(sql, 6)):
        sql = qualify_postgresql_types(sql)
    if verb == "PREPARE":
        from .typed_prepare import with_casts

        sql = with_casts(sql)
    if FIRST_ALIAS in sql:
        sql = for_postgraphile(sql)
    if "ctid" in sql or "CTID" in sql:
        from .ctids import with_ctids

        sql = with_ctids(context, sql)
    sql = _rewrite_schema_dependent(context, without_column_schemas(context, sql))
    if context.settings.dialect is Dialect.POSTGRESQL:
        sql = with_column_lists(context, sql, partial(translated, context, types=types))
        sql = with_using(context, sql) if verb == "ALTER" else with_quotients_cast(context, sql)
    translate = partial(_rewritten, context)
    text = with_operators(context, sql, translate, types, values)
    if context.settings.dialect is Dialect.POSTGRESQL:
        text = with_typed_branches(context, text, translate, types)
    if context.settings.dialect is not Dialect.POSTGRESQL or verb == "SELECT":
        return translate(with_normalized_literals(context, text, sql, translate, types))

    def normalized(text: str, written: str) -> str:
        text = with_normalized_literals(context, text, written, translate, types)
        return with_assignment_casts(context, text, translate, types)

    short = (
        without_plain_rows(context, text) if verb == "INSERT" and len(text) >= LONG_INSERT_LENGTH else None
    )
    return translate(text if short and normalized(short, short) is short else normalized(text, sql))


def depends_on_values(sql: str) -> bool:
    """Return whether the translation of a statement may depend on its parameter values."""
    return "$" in sql and ("@>" in sql or "<@" in sql)


def _rewrite_schema_dependent(context: Context, sql: str) -> str:
    """Return the SQL with the PostgreSQL constructs rewritten that depend on table definitions.

    These are identity values, TRUNCATE … CASCADE, GROUP BY a primary key, `pg_get_serial_sequence`, and upserts.
    """
    folded = fold(sql)
    sql = with_statement_forms(context, sql, folded, partial(translated, context))
    if "insert" in folded and ("xmax" in folded or (".*" in folded and "conflict" in folded)):
        from .upserts import with_upsert_idioms

        sql = with_upsert_idioms(context, sql)
    if "_record" in folded and "json" in folded:
        from .json_records import with_records_unpacked

        sql = with_records_unpacked(context, sql)
    has_groups = "group" in folded and _GROUPS.search(sql) is not None
    has_serials = "pg_get_serial_sequence" in folded
    has_identities = _may_write_identity(context, folded)
    has_cascade = "truncate" in folded and ("cascade" in folded or "only" in folded)
    if not (has_groups or has_serials or has_identities or has_cascade):
        return sql
    from . import grouping, identities, serials, tables, truncate_cascade

    if has_serials or has_cascade:
        context.nodes.catch_up()
    if has_identities:
        sql = identities.without_overriding(context, sql)
    if has_cascade:
        sql = truncate_cascade.with_referring_tables(context, sql)
    if has_groups:
        sql = grouping.with_dependent_columns(sql, partial(tables.current_table_named, context))
    if has_serials:
        sql = serials.with_sequences(context, sql)
    return sql


def _may_write_identity(context: Context, folded: str) -> bool:
    """Return whether a statement may write to a table with a GENERATED ALWAYS column, or uses OVERRIDING."""
    if "insert" not in folded and "update" not in folded:
        return False
    for sequence in context.gateway.catalog.sequences:
        if sequence.identity == "ALWAYS" and sequence.owner is not None and sequence.owner[1] in folded:
            return True
    return "overriding" in folded


def _rewritten(context: Context, sql: str) -> str:
    """Return `sql` with PostgreSQL's catalog names, functions and casts emulated, and refresh the tables it reads."""
    folded, database = sql.lower(), context.gateway.name
    is_concerned = (_may_need_rewrite(folded) and _NEEDS_REWRITE.search(sql)) or _WITHOUT_COLUMNS.search(
        folded
    )
    if not is_concerned and (database == MAIN or database.lower() not in folded):
        return sql
    from ...pg_catalog import population
    from ...pg_catalog.activity import backend_pid
    from . import catalog_queries, tables

    context.nodes.catch_up()
    gateway = context.gateway
    user = context.client.current_user or "duckraft"
    found = catalog_queries.rewritten(
        sql,
        catalog_queries.RewriteContext(
            user,
            gateway.has_schema("public"),
            backend_pid(context.connections.transactions.session),
            gateway.has_schema,
            gateway.has_macro,
            database,
            context.settings.search_path,
            lambda name: any(
                definition.kind == "TYPE" and fold(definition.name) == name
                for definition in gateway.catalog.definitions
            ),
            context.client.user or "duckraft",
            partial(tables.table_named, context),
        ),
    )
    if found is not sql and uses_pg_catalog(found):
        population.refresh(gateway, sql, context.connections.transactions.session)
    if context.temporaries.names and INFORMATION in found:
        from .temporaries import with_temporaries

        return with_temporaries(found)
    return found


def uses_pg_catalog(text: str) -> bool:
    """Return whether a translated statement reads PostgreSQL's catalog or uses its types."""
    return any(word in text for word in _CATALOG_MARKERS)


def _may_need_rewrite(folded: str) -> bool:
    """Return whether a lowercased statement may need a catalog rewrite, by a fast substring search."""
    for hint in _HINTS:  # noqa: SIM110 - `any` takes twice the time.
        if hint in folded:
            return True
    return False
