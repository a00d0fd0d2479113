"""Settings of our own, beside DuckDB's: what they are called, which values they take.

Their names begin with `duckraft_`, or are PostgreSQL's where its users look for the same. A session keeps their values,
but for those that are global; SQL reads them as it reads DuckDB's: `SHOW`, `current_setting()`, `duckdb_settings()`.
Leaves to others: what a value does (`commands/settings.py` tells the session).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping

from ..catalog.archiving import ArchiveSettings
from ..errors import ProgrammingError
from ..lazy import dataclass
from ..parser.consistency import Consistency
from ..parser.dialect import Dialect
from ..parser.durations import milliseconds, shown
from ..parser.isolation import Isolation, isolation_level
from ..parser.lexer import Kind, Lexeme, significant
from ..types import quote_string
from .archive_settings import OF_ARCHIVE

VARIABLE = "duckraft_settings"
"""The variable of the session's connection to the gateway that has the values that are not the defaults."""

REVOCABLE_READS = "duckraft_revocable_reads"

FAST_PATH = "fast_path"
READER = "duckraft_option"
"""The macro that reads one setting. Its name is as long as `current_setting`, whose place it takes."""


@dataclass(frozen=True, slots=True)
class OwnSetting:
    """A setting. default: its value as text. takes: which values there are, for people.

    checked: the text of a value as it is kept; raises ProgrammingError. is_global: whether it has one value for all
    sessions of this node, not one in each.
    """

    name: str
    default: str
    takes: str
    meaning: str
    checked: Callable[[str], str]
    is_global: bool = False

    @property
    def description(self) -> str:
        """What `duckdb_settings()` says of it."""
        return f"{self.meaning}: {self.takes}"


_BINDINGS = ("attached", "streamed", "nodes", "auto")


def _one_of(name: str, values: Iterable[str]) -> Callable[[str], str]:
    """Checks the value of a setting that takes only these, in any case."""
    known = tuple(values)

    def checked(value: str) -> str:
        folded = value.lower()
        if folded not in known:
            raise ProgrammingError(
                f'invalid value for "{name}": "{value}"',
                sqlstate="22023",
                hint=f"Valid values: {', '.join(known)}.",
            )
        return folded

    return checked


def _duration(name: str, default: str, meaning: str, zero: str = "") -> OwnSetting:
    """A setting that is a duration. zero: what 0 means, where it has a meaning of its own."""
    takes = "a duration" + (f"; 0 for {zero}" if zero else "")
    return OwnSetting(name, default, takes, meaning, lambda value: shown(milliseconds(value, name)))


def _isolation(value: str) -> str:
    level = isolation_level(value)
    if level is None:
        raise ProgrammingError(
            f'invalid value for "default_transaction_isolation": "{value}"',
            sqlstate="22023",
            hint=f"Valid values: {', '.join(Isolation)}.",
        )
    return level.value


def _switch(name: str) -> Callable[[str], str]:
    """Checks the value of a setting that is on or off."""

    def checked(value: str) -> str:
        folded = value.lower()
        if folded in ("on", "true", "yes", "1"):
            return "on"
        if folded in ("off", "false", "no", "0"):
            return "off"
        raise ProgrammingError(
            f'parameter "{name}" requires a Boolean value: "{value}"',
            sqlstate="22023",
            hint="Use on or off.",
        )

    return checked


_SIZE = re.compile(r"(?i)\s*(?:0|([0-9]{1,15})\s*([KMGT])(i?)B)\s*", re.ASCII)


def size_bytes(value: str) -> int:
    """The bytes of a value of `result_cache_size`, with units as in DuckDB. Raises ProgrammingError (22023)."""
    found = _SIZE.fullmatch(value)
    if found is None:
        raise ProgrammingError(
            f'invalid value for "result_cache_size": "{value}"',
            sqlstate="22023",
            hint="Use an integer with a unit (KB, MB, GB, TB, KiB and so on), such as '256MB', or 0 to disable "
            "the cache.",
        )
    if found[1] is None:
        return 0
    unit: int = (1024 if found[3] else 1000) ** ("KMGT".index(found[2].upper()) + 1)
    return int(found[1]) * unit


def _size(value: str) -> str:
    return "".join(value.split()) if size_bytes(value) else "0"


def _catalog_version(value: str) -> str:
    if value.lower() != "any" and not (value.isascii() and value.isdigit()):
        raise ProgrammingError(
            f'invalid value for "duckraft_catalog_version": "{value}"',
            sqlstate="22023",
            hint="Use a number, or any.",
        )
    return value.lower()


def _switches(value: str) -> str:
    if re.fullmatch(r"any|[0-9]+-[0-9]+", value.lower()) is None:
        raise ProgrammingError(
            f'invalid value for "duckraft_switches": "{value}"',
            sqlstate="22023",
            hint="Use a range such as 3-7, or any.",
        )
    return value.lower()


def _threshold(value: str) -> str:
    return "off" if value.lower() == "off" else shown(milliseconds(value, "slow_query_threshold"))


_ALL = (
    _duration("statement_timeout", "0", "Maximum duration of a statement", "no limit"),
    _duration("lock_timeout", "0", "Maximum wait for each lock", "no limit"),
    _duration("transaction_timeout", "0", "Maximum duration of a transaction", "no limit"),
    _duration(
        "idle_in_transaction_session_timeout",
        "0",
        "Maximum idle time within a transaction",
        "no limit",
    ),
    OwnSetting(
        "default_transaction_isolation",
        Isolation.READ_COMMITTED.value,
        ", ".join(Isolation),
        "Isolation level of new transactions",
        _isolation,
    ),
    OwnSetting(
        "default_transaction_read_only",
        "off",
        "on, off",
        "Whether new transactions are read-only",
        _switch("default_transaction_read_only"),
    ),
    OwnSetting(
        "default_table_strategy",
        "hash",
        "hash, reference",
        "Sharding of a CREATE TABLE without a clause: primary key hash or reference table",
        _one_of("default_table_strategy", ("hash", "reference")),
    ),
    OwnSetting(
        FAST_PATH,
        "on",
        "on, off, verify",
        "Whether statements by primary key use write sets and the row cache",
        lambda value: "verify" if value.lower() == "verify" else _switch(FAST_PATH)(value),
    ),
    OwnSetting(
        "dialect",
        Dialect.DUCKDB.value,
        ", ".join(Dialect),
        "SQL dialect that applies where the two differ",
        _one_of("dialect", Dialect),
    ),
    OwnSetting(
        "consistency",
        Consistency.STRONG.value,
        ", ".join(Consistency),
        "Consistency level of reads in a cluster",
        _one_of("consistency", Consistency),
    ),
    OwnSetting(
        "duckraft_catalog_version",
        "any",
        "any, a number",
        "Internal: catalog version that queries and DML require in a group",
        _catalog_version,
    ),
    OwnSetting(
        "duckraft_switches",
        "any",
        "any, first-last",
        "Internal: range that a group replica's last layout switch must be in",
        _switches,
    ),
    OwnSetting(
        REVOCABLE_READS,
        "off",
        "on, off",
        "Internal: whether reads in a group yield to writes and DDL after 10 s, as for read-only users",
        _switch(REVOCABLE_READS),
    ),
    _duration("max_staleness", "5s", "Maximum staleness of reads with bounded consistency"),
    _duration("failover_timeout", "10s", "How long a statement waits for a new primary"),
    OwnSetting(
        "duckraft_binding",
        "auto",
        ", ".join(_BINDINGS),
        "How queries read the shards",
        _one_of("duckraft_binding", _BINDINGS),
    ),
    OwnSetting(
        "result_cache",
        "on",
        "on, off",
        "Whether this session uses the result cache, if it has a size",
        _switch("result_cache"),
    ),
    OwnSetting(
        "result_cache_size",
        "0",
        "a size such as 256MB; 0 for no cache",
        "Memory limit of the result cache",
        _size,
        is_global=True,
    ),
    OwnSetting(
        "slow_query_threshold",
        "1s",
        "a duration; 0 for all, off for none",
        "Minimum duration for the slow-query log",
        _threshold,
        is_global=True,
    ),
    OwnSetting(
        "slow_query_values",
        "shown",
        "shown, masked",
        "Whether the slow-query log shows values",
        _one_of("slow_query_values", ("shown", "masked")),
        is_global=True,
    ),
)
OWN = {setting.name: setting for setting in _ALL}
"""By name, in lower case."""

READABLE = OWN | {
    one.name: OwnSetting(one.name, one.text(ArchiveSettings()), one.takes, one.meaning, str, is_global=True)
    for one in OF_ARCHIVE.values()
}
"""With those of the archive, which the catalog keeps and admin commands change."""


def rows_sql(values: Mapping[str, str]) -> str:
    """A query for the settings as rows of `duckdb_settings()`, with the values of the session that runs it.

    values: of those that are global, where they are not the defaults.
    """
    listed = ", ".join(
        f"({quote_string(setting.name)}, {quote_string(values.get(setting.name, setting.default))},"
        f" {quote_string(setting.description)}, '{'GLOBAL' if setting.is_global else 'LOCAL'}')"
        for setting in READABLE.values()
    )
    return (
        f"SELECT n AS name, coalesce(getvariable('{VARIABLE}')[n], d) AS value, t AS description,"
        f" 'VARCHAR' AS input_type, s AS scope, CAST([] AS VARCHAR[]) AS aliases"
        f" FROM (VALUES {listed}) AS own(n, d, t, s)"
    )


def reading_own(sql: str) -> str:
    """The statement with `current_setting('x')` reading a setting of ours where x is one; positions in it stay."""
    if "current_setting" not in sql.lower():
        return sql
    lexemes = significant(sql)
    pieces: list[str] = []
    position = 0
    for lexeme, opening, name in zip(lexemes, lexemes[1:], lexemes[2:], strict=False):
        if lexeme.upper == "CURRENT_SETTING" and opening.text == "(" and _reads_own(name):
            pieces += [sql[position : lexeme.start], READER]
            position = lexeme.end
    return "".join(pieces) + sql[position:] if pieces else sql


def as_written(name: str) -> str:
    """The name that a column of such a statement has in the user's."""
    return name.replace(READER, "current_setting")


def _reads_own(name: Lexeme) -> bool:
    return name.kind is Kind.STRING and name.text.strip("'").lower() in READABLE
