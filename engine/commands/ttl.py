"""A TTL delete removes a batch of expired rows, after adding them to the table's rollups.

It runs in the job's transaction, so a row is always either in its table or in all the rollups.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ..access.roles import RELATION
from ..adapter.settings import BASELINE, current_overrides, without_time
from ..catalog.capture import Key, rollups_of
from ..catalog.objects import Table
from ..catalog.table_options import TableOptions
from ..errors import OperationalError, ProgrammingError
from ..executor.derived_tables import ROLLUP_ALIAS, check_expiry_is_counted
from ..gateway.catalog_cache import while_unchanged
from ..gateway.shards.names import user_table
from ..parser.edits import Edit, edited
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..types import fold, quote_identifier, quote_string

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import PrimarySession

_MERGED = 'temp."merged rollup"'
_MIN_UNMERGED_ROWS = 1000


def expire(
    gateway: Gateway,
    session: PrimarySession,
    table: Table,
    options: TableOptions,
    batch_rows: int,
    report_lag: Callable[[float], None],
) -> int:
    """Add a batch of the oldest expired rows to the table's rollups, delete them, and return their number.

    The batch includes all rows with the same time as its last. `report_lag` first gets the seconds since the oldest
    one expired. Raises errors.Error.
    """
    if (batch := _next_batch(session, table, options, batch_rows)) is None:
        return 0
    condition, lag_s = batch
    report_lag(lag_s)
    name, rollups = user_table(table), rollups_of(gateway.catalog, table.key)
    check_expiry_is_counted(gateway.catalog, table)  # A foreign key may be newer than the TTL.
    if rollups:
        _configure(gateway, session)
    for key, rollup in rollups.items():
        _check_owner(gateway, table, key)
        _merge_if_doubled(gateway, session, key, rollup)
    if rollups:
        session.execute(f"LOCK TABLE {name}")
    for key, rollup in rollups.items():
        edits = (
            Edit(reference.start, reference.end, f"(SELECT * FROM {name} WHERE {condition})")
            for reference in references_in(rollup.rollup_query).names
            if reference.sort is ReferenceKind.RELATION
            and (found := gateway.find_listed(reference.name))
            and found.key == table.key
        )
        session.execute(
            f"INSERT INTO {_name(key)} SELECT * FROM ({edited(rollup.rollup_query, edits)}\n) AS {ROLLUP_ALIAS}"
        )
    count = session.execute(f"DELETE FROM {name} WHERE {condition}").rowcount
    if rollups_of(gateway.catalog, table.key) != rollups:
        raise OperationalError(
            f'the rollups of table "{table.name}" changed while its rows expired', sqlstate="40001"
        )
    return count


def _next_batch(
    session: PrimarySession, table: Table, options: TableOptions, batch_rows: int
) -> tuple[str, float] | None:
    """Return an SQL condition for the oldest expired rows, and how late they are; or None if none has expired."""
    name, column = user_table(table), quote_identifier(options.ttl_column)
    kind = next(column.type for column in table.columns if fold(column.name) == fold(options.ttl_column))
    cutoff = f"now() - CAST({quote_string(options.ttl)} AS INTERVAL)"
    if "TIME ZONE" not in kind:  # A local time has expired only if it has in every zone that it may be from.
        local = ", ".join(f"timezone({quote_string(zone)}, {cutoff})" for zone in options.ttl_zones)
        cutoff = f"CAST(least({local}) AS {kind})"
    oldest = f"SELECT {column} FROM {name} WHERE {column} < {cutoff} ORDER BY {column} ASC LIMIT {batch_rows}"
    lag = f"coalesce(epoch({cutoff}) - epoch(min({column})), 0){' - 86400' * (kind == 'DATE')}"
    ((last, lag_s),) = session.execute(
        f"SELECT CAST(max({column}) AS VARCHAR), {lag} FROM ({oldest})"
    ).fetchall()
    return None if last is None else (f"{column} <= CAST({quote_string(last)} AS {kind})", lag_s)


def _configure(gateway: Gateway, session: PrimarySession) -> None:
    """Set a TTL job's session to the default settings, and to fail rather than miss rows that a policy hides."""
    session.execute("SET row_security = off")
    with gateway.internal_connection() as connection:
        changed = without_time(current_overrides(connection))
    for name, _ in changed:
        session.execute(f"SET SESSION {name} = {quote_string(BASELINE[name])}")


def _check_owner(gateway: Gateway, table: Table, rollup: Key) -> None:
    """Raise a permission error unless a rollup's owner also owns the table whose rows expire into it.

    The rollup's query would otherwise run with another role's privileges.
    """
    access = gateway.catalog.access
    owner = access.owners.get((RELATION, *rollup), "")
    if owner and not access.owns(owner, (RELATION, *table.key)):
        raise ProgrammingError(
            f'rows of "{table.name}" cannot expire until its rollup table "{rollup[1]}" has the same owner',
            sqlstate="42501",
        )


@while_unchanged(lambda gateway: gateway.instance_in_any_state)
def _merged_sizes(_gateway: Gateway) -> dict[Key, int]:
    """Return the database's record of how many rows each rollup table had after its last merge."""
    return {}


def _merge_if_doubled(gateway: Gateway, session: PrimarySession, key: Key, rollup: TableOptions) -> None:
    """Merge a rollup table to one row per grouping key, if it has doubled in size since its last merge.

    The amortized cost for each row is constant.
    """
    name, sizes = _name(key), _merged_sizes(gateway)
    ((size,),) = session.execute(f"SELECT count(*) FROM {name}").fetchall()
    if size < 2 * sizes.get(key, 0) + _MIN_UNMERGED_ROWS:
        return
    session.execute(f"LOCK TABLE {name}")
    merged = f"SELECT {rollup.rollup_merge}\nFROM {name} AS {ROLLUP_ALIAS} GROUP BY ALL"
    session.execute(f"CREATE OR REPLACE TEMP TABLE {_MERGED} AS {merged}")
    session.execute(f"DELETE FROM {name}")
    sizes[key] = session.execute(f"INSERT INTO {name} FROM {_MERGED}").rowcount


def _name(key: Key) -> str:
    """Return a (schema, table) key as a quoted, qualified SQL name."""
    return ".".join(map(quote_identifier, key))
