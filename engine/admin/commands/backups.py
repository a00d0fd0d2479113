"""These commands configure the archive, take base backups, list commits and restore tables.

They call `gateway/services/backups.py`, and `cluster/forwarding` routes them to the primary.
"""

from __future__ import annotations

from dataclasses import astuple
from functools import partial

from ...access.privileges import Privilege
from ...adapter import duck
from ...errors import Notice, NotSupportedError, ProgrammingError
from ...gateway.results.result import Result
from ...gateway.services.backups import Backups
from ...gateway.settings.archive_settings import ARCHIVE_SETTINGS, ArchiveSetting
from ...parser.lexer import significant
from ...parser.timestamps import parse_timestamp_us
from ...types import Column
from ..command import Call, Command, rows_result
from ..system_tables.backups import BACKUPS

_GROUP = "Backups"
_NO_ARCHIVE = "55000"
_SINCE, _DEFAULT_LIMIT, _MAX_COMMITS = "1 hour ago", 100, 100_000


def _columns(**types: str) -> tuple[Column, ...]:
    """Build result columns from name=type arguments, spelling out TIMESTAMPTZ."""
    return tuple(
        Column(name, kind.replace("TIMESTAMPTZ", "TIMESTAMP WITH TIME ZONE")) for name, kind in types.items()
    )


_BACKUP = _columns(**{column.name: column.type for column in BACKUPS.columns})
_COMMITS = _columns(position="BIGINT", committed_at="TIMESTAMPTZ", transaction="VARCHAR", did="VARCHAR")
_VERIFIED = _columns(
    backup="VARCHAR",
    result="VARCHAR",
    restored_until="TIMESTAMPTZ",
    commits="BIGINT",
    tables="BIGINT",
    rows="BIGINT",
)
_RESTORED = _columns(table_name="VARCHAR", rows="BIGINT", last_commit_at="TIMESTAMPTZ")


def _backups(call: Call, what: str) -> Backups:
    """Return the backup service, or raise 25001 inside a transaction.

    The transaction could not undo the command, and the command might wait for the transaction's locks.
    """
    if call.in_transaction:
        raise ProgrammingError(
            f"{what} cannot run inside a transaction block",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first.",
        )
    return call.gateway.services.backups


def _configure(setting: ArchiveSetting, call: Call) -> Result:
    """Run SET or RESET GLOBAL for an archive setting, and warn if the archive cannot be written."""
    verb = call.arguments.words[0]
    given = call.arguments.strings.get("value")
    if significant(call.text.rstrip("; \n"))[-1].upper == "DEFAULT":
        given = None
    if call.gateway.directory is None:
        raise NotSupportedError(
            "an in-memory database cannot have an archive",
            hint="Open the database in a directory, or use EXPORT DATABASE.",
        )
    backups = _backups(call, f"{verb} GLOBAL {setting.name}")
    if given and setting.names_file and not _may_use_files(call):
        raise ProgrammingError(
            f'"{setting.name}" cannot be set: enable_external_access is false', sqlstate="42501"
        )
    backups.configure(**{setting.field: setting.value(given)})
    if call.gateway.catalog.archive.location and (error := backups.status().error):
        hint = "Archiving is retried automatically. See SHOW ARCHIVE."
        call.add_notices(
            [Notice(f"could not write to the archive: {error}", "01000", hint=hint, severity="WARNING")]
        )
    return Result((), verb)


def _may_use_files(call: Call) -> bool:
    """Return whether DuckDB's `enable_external_access` setting is on."""
    with call.gateway.internal_connection() as connection:
        return bool(
            duck.rows(connection, "SELECT system.main.current_setting('enable_external_access')")[0][0]
        )


def _back_up(call: Call) -> Result:
    """Run BACKUP [FULL], and return a row that describes the new base backup."""
    backup = _backups(call, "BACKUP").back_up(is_full="FULL" in call.arguments.words)
    return rows_result(_BACKUP, [astuple(backup)], "BACKUP")


def _verify(call: Call) -> Result:
    """Run VERIFY BACKUP: test-restore a base backup, and return the outcome as one row.

    A warning says that distributed tables, if there are any, were not verified.
    """
    found = _backups(call, "VERIFY BACKUP").verify(call.arguments.strings.get("backup"))
    if call.gateway.catalog.grouped:
        hint = "Each replication group has its own archive. Test those with `duckraft restore`."
        call.add_notices(
            [Notice("distributed tables were not verified", "01000", hint=hint, severity="WARNING")]
        )
    return rows_result(_VERIFIED, [astuple(found)], "VERIFY")


def _commits(call: Call) -> Result:
    """Run SHOW COMMITS, which lists archived commits, by default at most 100 of the last hour."""
    given = call.arguments
    limit = given.numbers.get("n", _DEFAULT_LIMIT)
    if limit > _MAX_COMMITS:
        raise ProgrammingError(
            f"SHOW COMMITS can list at most {_MAX_COMMITS} commits",
            sqlstate="54000",
            hint="Use UNTIL to see earlier commits.",
        )
    until_us = _parse_time_us(call, given.strings["until"]) if "until" in given.strings else None
    if "since" in given.strings:
        since_us = _parse_time_us(call, given.strings["since"])
    else:
        since_us = parse_timestamp_us(_SINCE, now_us=until_us)
    table = _schema_and_name(call, given.names["table"]) if "table" in given.names else None
    found = call.gateway.services.backups.commits(since_us, until_us, table, limit)
    return rows_result(_COMMITS, [astuple(commit) for commit in found], "SHOW")


def _restore(call: Call) -> Result:
    """Run RESTORE TABLE to a time or log position, and return its name, row count and last commit time."""
    given, backups = call.arguments, _backups(call, "RESTORE TABLE")
    if call.is_read_only:
        raise ProgrammingError("cannot execute RESTORE TABLE in a read-only transaction", sqlstate="25006")
    table, other = _schema_and_name(call, given.names["table"]), given.names.get("name")
    name = None if other is None else _schema_and_name(call, other if other[1:] else (table[0], *other))
    if "timestamp" in given.strings:
        found = backups.restore_table(table, name, _parse_time_us(call, given.strings["timestamp"]), None)
    else:
        found = backups.restore_table(table, name, None, given.numbers["n"] - 1)
    call.add_notices(found.notices)
    return rows_result(_RESTORED, [(found.table, found.rows, found.last_commit_at)], "RESTORE")


def _parse_time_us(call: Call, text: str) -> int:
    """Parse a point in time, in the session's time zone, into Unix microseconds."""
    ((zone,),) = call.execute("SELECT system.main.current_setting('TimeZone')", None).fetchall()
    return parse_timestamp_us(text, zone)


def _schema_and_name(call: Call, name: tuple[str, ...]) -> tuple[str, str]:
    """Resolve a table name to (schema, name). Raises NotSupportedError if it is in another database."""
    if call.gateway.is_elsewhere(name):
        raise NotSupportedError(
            f'''cannot restore "{".".join(name)}": the archive contains only tables of this database'''
        )
    return call.gateway.schema_and_name(name)


def _setting_commands(setting: ArchiveSetting, example: str) -> tuple[Command, Command]:
    """Return the SET GLOBAL and RESET GLOBAL commands of one archive setting."""
    word, about = setting.name.upper(), setting.meaning[0].lower() + setting.meaning[1:]
    return (
        Command(
            f"SET GLOBAL {word} {{= value | TO 'value'}}",
            f"Set the {about}. For superusers.",
            f"SET GLOBAL {setting.name} = '{example}'",
            _GROUP,
            run=partial(_configure, setting),
            refused="0A000",
            is_for_superusers=True,
        ),
        Command(
            f"RESET GLOBAL {word}",
            "Stop archiving. Archived data is kept."
            if setting.field == "location"
            else "Reset to the default.",
            f"RESET GLOBAL {setting.name}",
            _GROUP,
            run=partial(_configure, setting),
            refused="0A000",
            is_for_superusers=True,
        ),
    )


_EXAMPLES = ("s3://backups/shop", "/etc/duckraft/archive.key", "30 days", "6h", "orders, shop.items")

COMMANDS = (
    *(
        command
        for pair in map(_setting_commands, ARCHIVE_SETTINGS.values(), _EXAMPLES, strict=True)
        for command in pair
    ),
    Command(
        "BACKUP [FULL]",
        "Take an online base backup. `FULL` shares no blocks with earlier backups.",
        "BACKUP",
        _GROUP,
        Privilege.BACKUP,
        _back_up,
        refused=_NO_ARCHIVE,
        columns=_BACKUP,
    ),
    Command(
        "VERIFY BACKUP ['backup']",
        "Restore the latest or given base backup to a temporary directory and compare it with the database.",
        "VERIFY BACKUP",
        _GROUP,
        Privilege.BACKUP,
        _verify,
        refused=_NO_ARCHIVE,
        columns=_VERIFIED,
    ),
    Command(
        "SHOW COMMITS [OF table] [SINCE 'since'] [UNTIL 'until'] [LIMIT n]",
        "List commits, without their values. Default: the last 100 within an hour.",
        "SHOW COMMITS OF orders SINCE '10 minutes ago'",
        _GROUP,
        Privilege.BACKUP,
        _commits,
        refused=_NO_ARCHIVE,
        columns=_COMMITS,
    ),
    Command(
        "RESTORE TABLE table {AS OF 'timestamp' | BEFORE POSITION n} [AS name]",
        "[Restore](backups.md) a table to a point in time, under its own or another unused name.",
        "RESTORE TABLE orders AS OF '10 minutes ago' AS orders_before",
        _GROUP,
        Privilege.BACKUP,
        _restore,
        refused=_NO_ARCHIVE,
        columns=_RESTORED,
    ),
)
