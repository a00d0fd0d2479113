"""A salvage report lists every record that was not replayed as logged, and the consequences for each table.

In all its parts, `database` names a replication group or a server's additional database, and is otherwise empty.
"""

from __future__ import annotations

import json
import math
from dataclasses import asdict
from enum import StrEnum
from pathlib import Path

from ...disk.directory import replace_file
from ...lazy import dataclass
from ...types import Parameters

REPORT_NAME = "salvage.json"


class Outcome(StrEnum):
    """This says what became of a record."""

    OMITTED = "omitted"
    """None of the transaction's writes were replayed."""
    PARTIAL = "partial"
    """The listed statements have not had their effect, but the record's others have."""
    REPLAYED = "replayed"
    """The listed statements ran on a table with a loss, and may have missed rows."""


@dataclass(frozen=True, slots=True)
class LoggedStatement:
    """This is a statement on one shard. `rows_file` has the rows that were logged with it, if any."""

    shard: int
    verb: str
    table: str
    sql: str
    parameters: Parameters
    rows_file: str | None


@dataclass(frozen=True, slots=True)
class AffectedRecord:
    """This describes the commit at `position` of a WAL, Raft log or archive."""

    database: str
    position: int
    transaction: str
    outcome: Outcome
    reason: str
    statements: tuple[LoggedStatement, ...]


@dataclass(frozen=True, slots=True)
class AffectedTable:
    """This says how a table of the copy may differ from the original, or which of its keys its rows violate."""

    database: str
    table: str
    problem: str


@dataclass(frozen=True, slots=True)
class SalvageReport:
    """This is the result of a salvage. Without `records`, everything was replayed."""

    records: tuple[AffectedRecord, ...]
    tables: tuple[AffectedTable, ...]

    def save(self, directory: Path) -> None:
        """Write the report as JSON into the copy. Raises OperationalError."""
        content = json.dumps(_for_json(asdict(self)), indent=2, default=str)
        replace_file(directory / REPORT_NAME, f"{content}\n".encode())


def _for_json(value: object) -> object:
    """Replace the values that JSON lacks, at any depth, by text that DuckDB casts back to them."""
    if isinstance(value, dict):
        return {str(_for_json(key)): _for_json(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [*map(_for_json, value)]
    if isinstance(value, bytes):
        return "".join(f"\\x{byte:02X}" for byte in value)
    return str(value) if isinstance(value, float) and not math.isfinite(value) else value
