"""Settings of DuckDB's that never reach it: duckraft does what they say, or says that they have no effect here.

Promises: they take the values that DuckDB takes, and `current_setting()` and `duckdb_settings()` show them.
Leaves to others: what the values do (the modules beside it, and `dispatch/name_resolution`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager

from ...errors import DataError, Notice
from ...gateway.gateway import Gateway
from ...gateway.user_catalog import KEPT, SEARCHED
from ...lazy import dataclass
from ...parser.search_path import SearchPath, names_in_path
from ...storage import duck
from ...types import quote_string
from ..context import Context
from .setting_classes import ALIASES, WITHOUT_EFFECT, canonical

_OF_NODE = frozenset(
    {"lock_configuration", "allowed_configs", "enable_view_dependencies", "enable_macro_dependencies"}
)
"""Those with one value for all sessions of a node."""
DEFAULT_POLICY, CURRENT_POLICY = (f"{one}_transaction_invalidation_policy" for one in ("default", "current"))
REPLACEMENTS = "python_enable_replacements"
NAMES = frozenset(
    {*WITHOUT_EFFECT, *_OF_NODE, "preserve_identifier_case", "enable_profiling", "profiling_output"}
    | {DEFAULT_POLICY, CURRENT_POLICY, REPLACEMENTS}
)
_NEVER_LOCKED = ("schema", "search_path")


@dataclass(frozen=True, slots=True)
class Value:
    """The value of a setting as DuckDB writes it, and its type."""

    text: str
    type: str = "VARCHAR"

    @property
    def sql(self) -> str:
        """An expression for it."""
        return f"CAST({quote_string(self.text)} AS {self.type})"


def kept_name(name: str) -> str | None:
    """Under which name a setting is kept; None for one that DuckDB has."""
    name = canonical(name)
    return name if name in NAMES else None


def values(context: Context) -> Mapping[str, Value]:
    """Those that are set for a session, by all their names."""
    found = {**context.gateway.shared(_of_node), **context.kept}
    return found | {alias: found[name] for alias, name in ALIASES.items() if name in found}


def is_on(context: Context, name: str) -> bool:
    """Whether a Boolean setting of the node is true."""
    return context.gateway.shared(_of_node).get(name) == Value("true", "BOOLEAN")


def apply(context: Context, name: str, sql: str, *, resets: bool) -> None:
    """Run a SET, RESET or PRAGMA of a setting that is kept under this name. Raises errors.Error."""
    with judge() as connection:
        duck.execute(connection, sql)
        if not name.endswith("_on_shutdown"):  # Pragmas, which no setting shows.
            keep(context, name, None if resets else _value_of(connection, name))
    if name in WITHOUT_EFFECT and not resets:
        context.notices.append(Notice(f'setting "{name}" has no effect: {WITHOUT_EFFECT[name]}'))


@contextmanager
def judge() -> Iterator[duck.Connection]:
    """A DuckDB of its own, which tells whether a setting takes a value."""
    with closing(duck.open_instance(threads=1)) as connection:
        duck.execute(connection, "SET enable_external_access = false")
        yield connection


def _value_of(connection: duck.Connection, name: str) -> Value | None:
    """What a setting is on a connection; None for NULL."""
    asked = f"system.main.current_setting({quote_string(name)})"
    text, kind = duck.rows(connection, f"SELECT CAST({asked} AS VARCHAR), system.main.typeof({asked})")[0]
    return None if text is None else Value(text, kind)


def keep(context: Context, name: str, value: Value | None) -> None:
    """Give a setting a value that was checked; None: its default. Raises errors.Error."""
    found = context.gateway.shared(_of_node) if name in _OF_NODE else context.kept
    if value is None:
        found.pop(name, None)
    else:
        found[name] = value
    show(context)


def show(context: Context) -> None:
    """Tell `duckdb_settings()` what the session has. Raises errors.Error."""
    path = context.search_path or SearchPath()
    shown = {name: value.text for name, value in values(context).items()}
    shown |= {"search_path": str(path), "schema": path.current.schema}
    if context.search_path is not None:
        shown[SEARCHED] = ",".join(place.schema.lower() for place in path.searched)
    sql = f"SET VARIABLE {KEPT} = CAST($1 AS MAP(VARCHAR, VARCHAR))"
    duck.execute(context.connections.gateway, sql, [shown])
    context.connections.repeat_on_shards(KEPT, sql, [shown])


def check_unlocked(context: Context, name: str) -> None:
    """Raise DataError if `lock_configuration` keeps a setting of DuckDB's as it is.

    DuckDB's own lock would keep the connections that are made later from getting their settings.
    """
    if not is_on(context, "lock_configuration") or context.client.node or name in _NEVER_LOCKED:
        return
    allowed = values(context).get("allowed_configs", Value("[]")).text[1:-1]
    names = {canonical(one.lower()) for one, *_ in names_in_path(allowed)}
    if canonical(name) not in names - {"lock_configuration", "allowed_configs"}:
        raise DataError(
            f'Cannot change configuration option "{name}" - the configuration has been locked',
            sqlstate="22023",
            hint="The configuration stays locked until the database is reopened.",
        )


def _of_node(_: Gateway) -> dict[str, Value]:
    return {}
