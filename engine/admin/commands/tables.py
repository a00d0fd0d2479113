"""CHECK TABLE verifies a table's keys."""

from __future__ import annotations

from contextlib import closing

from ...catalog.objects import LOCAL_NODE, Table
from ...errors import ProgrammingError
from ...gateway.constraints.verification import unmapped_rows, unstable_indexes, verifications
from ...gateway.results.result import Result
from ...gateway.services.sessions import Client
from ...gateway.shards.binding import view_name
from ...gateway.shards.names import user_table
from ...types import Column, Row
from ..command import Call, Command, rows_result

_KEY_MAP = "KEY MAP"
_CONNECT_S = 10.0
_COLUMNS = (
    Column("table_schema", "VARCHAR"),
    Column("table_name", "VARCHAR"),
    Column("constraint_name", "VARCHAR"),
    Column("constraint_type", "VARCHAR"),
    Column("result", "VARCHAR"),
    Column("violating_rows", "BIGINT"),
    Column("example", "VARCHAR"),
)


def _check(call: Call) -> Result:
    """Run CHECK TABLE, and return a row with the violation count of each unique and foreign key.

    One more row counts the rows that are missing from the table's key maps (its key lookup indexes).
    """
    name = call.arguments.names["table"]
    table = call.gateway.find_placed(name)
    if table is None:
        raise ProgrammingError(
            f'''table "{".".join(name)}" does not exist''',
            sqlstate="42P01",
            hint="SHOW TABLES lists the tables. Views, temporary and attached tables cannot be checked.",
        )
    rows: list[Row] = []
    for verification in verifications(call.gateway, table):
        ((count, value),) = call.execute(verification.query, None).fetchall()
        result, example = ("violated", f"({verification.parts})=({value})") if count else ("ok", None)
        rows.append(
            (
                verification.table.schema,
                verification.table.name,
                verification.name,
                verification.kind,
                result,
                count,
                example,
            )
        )
    for index, column in unstable_indexes(call.gateway, table).items():
        problem = f'generated column "{column}" depends on the session: drop this index'
        rows.append((table.schema, table.name, index, "INDEX", "unstable", 0, problem))
    if (missing := _unmapped_rows(call, table)) is not None:
        rows.append(
            (table.schema, table.name, None, _KEY_MAP, "violated" if missing else "ok", missing, None)
        )
    return rows_result(_COLUMNS, rows, "CHECK")


def _unmapped_rows(call: Call, table: Table) -> int | None:
    """Count the rows that are missing from a table's key maps (its key lookup indexes), on all shards.

    Return None if it has no such index that can be checked.
    """
    gateway, counts = call.gateway, list[int]()
    call.execute(f"FROM {view_name(table)} LIMIT 0", None).close()  # This needs the privilege.
    if not table.is_distributed:
        return unmapped_rows(gateway, table)
    if gateway.groups is None or call.in_transaction:  # Another session could wait for this one's DDL.
        return None
    client = Client(node=LOCAL_NODE if gateway.cluster is None else gateway.cluster.node)
    for group in table.groups:
        with closing(gateway.groups.open_session(group, client, _CONNECT_S)) as session:
            try:
                found = session.execute(f"CHECK TABLE {user_table(table)}").fetchall()
            except ProgrammingError as error:
                if error.sqlstate != "42601":
                    raise
                continue  # A group of an earlier release has neither the command nor key maps.
            counts += [count for *_, kind, _, count, _ in found if kind == _KEY_MAP]
    return sum(counts) if counts else None


COMMANDS = (
    Command(
        "CHECK TABLE table",
        "Verify a table's unique keys and key maps, and the foreign keys from it and to it, against the rows. "
        "Needs SELECT on these tables, and does not block writes.",
        "CHECK TABLE orders",
        "Inspection",
        run=_check,
        columns=_COLUMNS,
    ),
)
