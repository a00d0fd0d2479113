"""The command that verifies a table's keys."""

from __future__ import annotations

from ...constraints.verification import verifications
from ...errors import ProgrammingError
from ...results.result import Result
from ...types import Column
from ..command import Call, Command, rows_result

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
    name = call.arguments.names["table"]
    table = call.gateway.find_placed(name)
    if table is None:
        raise ProgrammingError(
            f'''table "{".".join(name)}" does not exist''',
            sqlstate="42P01",
            hint="SHOW TABLES lists the tables. Views, temporary and attached tables cannot be checked.",
        )
    rows = []
    for one in verifications(call.gateway, table):
        ((count, value),) = call.execute(one.query, None).fetchall()
        result, example = ("violated", f"({one.parts})=({value})") if count else ("ok", None)
        rows.append((one.table.schema, one.table.name, one.name, one.kind, result, count, example))
    return rows_result(_COLUMNS, rows, "CHECK")


COMMANDS = (
    Command(
        "CHECK TABLE table",
        "Verify a table's unique keys, and the foreign keys from it and to it, against the rows. "
        "Needs SELECT on these tables, and does not block writes.",
        "CHECK TABLE orders",
        "Inspection",
        run=_check,
        columns=_COLUMNS,
    ),
)
