"""These commands manage alert rules, silences and the webhook, and send test notifications."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ...access.privileges import Privilege
from ...access.roles import PUBLIC
from ...errors import Error, ProgrammingError
from ...gateway.results.result import Result
from ...gateway.services.access_control import EMBEDDED
from ...parser.durations import milliseconds
from ...types import Column
from ..alerts import Alerting
from ..command import Call, Command, rows_result

_GROUP = "Alerts"
_TEST_COLUMNS = (Column("told", "VARCHAR"), Column("result", "VARCHAR"))
_WEBHOOK = (Column("alert_webhook", "VARCHAR"),)
_LEVELS = ("INFO", "WARNING", "ERROR", "CRITICAL")
_OPTIONS = f"[FOR 'time'] [LEVEL {{{' | '.join(_LEVELS)}}}] [MESSAGE 'text']"
_EXAMPLE = (
    "CREATE ALERT large WHEN (SELECT sum(rows) FROM duckraft.shards) > 1000000000 FOR '5min' LEVEL INFO"
    " MESSAGE 'it is time for more shards'"
)


def _alerting(call: Call) -> Alerting:
    """Return the alert API for a command, with the calling user as the owner of new rules."""
    member = call.gateway.sessions.find(call.session)
    if member is None or member.client.protocol == EMBEDDED:
        return Alerting(call.gateway, call.execute)
    # An anonymous client must not count as the embedding program, whose rules may read everything, even files.
    return Alerting(call.gateway, call.execute, member.client.user or PUBLIC)


def _name(call: Call) -> str:
    """Return the command's alert name. Raises ProgrammingError if it is schema-qualified."""
    *schema, name = call.arguments.names["name"]
    if schema:
        raise ProgrammingError("alert name cannot be schema-qualified", sqlstate="42601")
    return name


def _for_s(call: Call) -> float | None:
    """Return the duration of the FOR clause in seconds, or None if the command has none."""
    given = call.arguments.strings.get("time")
    return None if given is None else milliseconds(given, "FOR") / 1000


def _level(call: Call) -> str | None:
    """Return the lowercase severity after LEVEL, or None if the command has none."""
    words = call.arguments.words
    return words[words.index("LEVEL") + 1].lower() if "LEVEL" in words else None


@contextmanager
def _statement_positions(call: Call) -> Iterator[None]:
    """Convert an error position within the condition to a position within the statement."""
    try:
        yield
    except Error as error:
        if error.position is not None:
            error.position += call.arguments.starts["condition"]
        raise


def _create(call: Call) -> Result:
    """Run CREATE [OR REPLACE] ALERT, which stores a rule, by default at the level WARNING."""
    with _statement_positions(call):
        _alerting(call).create_alert(
            _name(call),
            call.arguments.strings["condition"],
            for_s=_for_s(call) or 0,
            level=_level(call) or "warning",
            message=call.arguments.strings.get("text", ""),
            or_replace="REPLACE" in call.arguments.words,
        )
    return Result((), "CREATE ALERT")


def _alter(call: Call) -> Result:
    """Run ALTER ALERT, which changes only the given parts of a rule."""
    with _statement_positions(call):
        _alerting(call).alter_alert(
            _name(call),
            condition=call.arguments.strings.get("condition"),
            for_s=_for_s(call),
            level=_level(call),
            message=call.arguments.strings.get("text"),
        )
    return Result((), "ALTER ALERT")


def _drop(call: Call) -> Result:
    """Run DROP ALERT, which removes a custom or built-in rule."""
    _alerting(call).drop_alert(_name(call), if_exists="EXISTS" in call.arguments.words)
    return Result((), "DROP ALERT")


def _reset(call: Call) -> Result:
    """Run RESET ALERT, which restores a built-in rule to its default."""
    _alerting(call).reset_alert(_name(call))
    return Result((), "RESET ALERT")


def _silence(call: Call) -> Result:
    """Run SILENCE ALERT, which suppresses an alert's notifications for a time."""
    _alerting(call).silence_alert(_name(call), _for_s(call) or 0)
    return Result((), "SILENCE ALERT")


def _test(call: Call) -> Result:
    """Run TEST ALERT: send a test notification, and return a row with each recipient's outcome."""
    return rows_result(_TEST_COLUMNS, list(_alerting(call).test_alert(_name(call)).items()), "TEST ALERT")


def _show_webhook(call: Call) -> Result:
    """Return the unmasked URL of the alert webhook as one row, with NULL if there is none."""
    return rows_result(_WEBHOOK, [(_alerting(call).alert_webhook(),)], "SHOW")


def _set_webhook(call: Call) -> Result:
    """Run SET GLOBAL alert_webhook, which sets the URL that receives alerts."""
    _alerting(call).set_alert_webhook(call.arguments.strings["value"])
    return Result((), "SET")


def _reset_webhook(call: Call) -> Result:
    """Run RESET GLOBAL alert_webhook, which removes the URL that receives alerts."""
    _alerting(call).set_alert_webhook(None)
    return Result((), "RESET")


COMMANDS = (
    Command(
        f"CREATE [OR REPLACE] ALERT name WHEN condition {_OPTIONS}",
        "Create an alert that fires once a condition, usually on system tables, has held for a given time.",
        _EXAMPLE,
        _GROUP,
        Privilege.OPERATE,
        _create,
        name="CREATE ALERT",
    ),
    Command(
        f"ALTER ALERT name [WHEN condition] {_OPTIONS}",
        "Alter a custom or built-in alert.",
        "ALTER ALERT lock_wait FOR '1min' LEVEL ERROR",
        _GROUP,
        Privilege.OPERATE,
        _alter,
    ),
    Command(
        "DROP ALERT [IF EXISTS] name",
        "Drop a custom or built-in alert.",
        "DROP ALERT shard_skew",
        _GROUP,
        Privilege.OPERATE,
        _drop,
    ),
    Command(
        "RESET ALERT name",
        "Restore a built-in alert, even if dropped.",
        "RESET ALERT lock_wait",
        _GROUP,
        Privilege.OPERATE,
        _reset,
    ),
    Command(
        "SILENCE ALERT name FOR 'time'",
        "Silence an alert for a time; `'0'` ends the silence. It is sent afterward if still firing.",
        "SILENCE ALERT shard_skew FOR '1h'",
        _GROUP,
        Privilege.OPERATE,
        _silence,
    ),
    Command(
        "TEST ALERT name",
        "Send a test alert and return the result for each recipient.",
        "TEST ALERT old_transaction",
        _GROUP,
        Privilege.OPERATE,
        _test,
        columns=_TEST_COLUMNS,
    ),
    Command(
        "SET GLOBAL ALERT_WEBHOOK = value",
        "Send alerts to this URL. In a cluster, same as `SET CLUSTER alert_webhook`.",
        "SET GLOBAL alert_webhook = 'https://alerts.example/duckraft'",
        _GROUP,
        Privilege.OPERATE,
        _set_webhook,
    ),
    Command(
        "SHOW ALERT_WEBHOOK",
        "Show the full webhook URL, including secrets.",
        "SHOW alert_webhook",
        _GROUP,
        Privilege.OPERATE,
        _show_webhook,
        columns=_WEBHOOK,
    ),
    Command(
        "RESET GLOBAL ALERT_WEBHOOK",
        "Disable the webhook.",
        "RESET GLOBAL alert_webhook",
        _GROUP,
        Privilege.OPERATE,
        _reset_webhook,
    ),
)
