"""CREATE, ALTER and DROP SOURCE run on the primary. They require a superuser, since options name hosts and files."""

from __future__ import annotations

from ...catalog.sources import KafkaSource
from ...errors import Notice
from ...gateway.results.result import Result
from ...types import quote_identifier
from ..command import Call, Command
from .feed_arguments import check_autocommit, name_of, options_of

_GROUP = "Sources"


def _create(call: Call) -> Result:
    """Run CREATE SOURCE."""
    check_autocommit(call)
    arguments, words = call.arguments, call.arguments.words
    table = call.resolve_table(".".join(map(quote_identifier, arguments.names["table"])))
    source = KafkaSource(
        name_of(call),
        table.key,
        tuple(options_of(call).items()),
        words[words.index("FORMAT") + 1],
        words[words.index("ENVELOPE") + 1] if "ENVELOPE" in words else "INSERT",
        arguments.strings.get("query", ""),
    )
    call.gateway.services.sources.create(source)
    return Result((), "CREATE SOURCE")


def _alter(call: Call) -> Result:
    """Run ALTER SOURCE."""
    check_autocommit(call)
    control, name, arguments = call.gateway.services.sources, name_of(call), call.arguments
    match arguments.words[2]:
        case "SET":
            control.set_options(name, options_of(call))
        case "SEEK":
            control.seek(name, arguments.strings["start"], arguments.numbers.get("n"))
        case word:
            control.set_paused(name, is_paused=word == "PAUSE", error=arguments.strings.get("error", ""))
    return Result((), "ALTER SOURCE")


def _drop(call: Call) -> Result:
    """Run DROP SOURCE."""
    check_autocommit(call)
    name = name_of(call)
    if "EXISTS" in call.arguments.words and call.gateway.catalog.source(name) is None:
        call.add_notices([Notice(f'source "{name}" does not exist, skipping')])
    else:
        call.gateway.services.sources.drop(name)
    return Result((), "DROP SOURCE")


COMMANDS = (
    Command(
        "CREATE SOURCE name INTO table FROM KAFKA (option [, …]) FORMAT {JSON | CSV | AVRO}"
        " [ENVELOPE {INSERT | UPSERT | DEBEZIUM}] [AS query]",
        "[Load](ingestion.md) a Kafka topic into a table. For superusers.",
        "CREATE SOURCE web INTO clicks FROM KAFKA (brokers = 'kafka:9092', topic = 'clicks') FORMAT JSON",
        _GROUP,
        run=_create,
        refused="42P01",
        is_for_superusers=True,
    ),
    Command(
        "ALTER SOURCE name {PAUSE ['error'] | RESUME | SET (option [, …]) | SEEK [PARTITION n] TO 'start'}",
        "Pause, resume, reconfigure or reposition a source. For superusers.",
        "ALTER SOURCE web SEEK PARTITION 0 TO '1500'",
        _GROUP,
        run=_alter,
        refused="42704",
        is_for_superusers=True,
    ),
    Command(
        "DROP SOURCE [IF EXISTS] name",
        "Drop a source with its offsets and rejects. For superusers.",
        "DROP SOURCE IF EXISTS web",
        _GROUP,
        run=_drop,
        is_for_superusers=True,
    ),
)
