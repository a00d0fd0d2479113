"""Only these options of a source are accepted, so that none can weaken its guarantees or load a library."""

from __future__ import annotations

import re
from dataclasses import replace

from ...catalog.sources import KafkaSource
from ...errors import ProgrammingError
from ..ingest.formats import checked_delimiter, distinct_names
from ..ingest.options import LOAD_OPTIONS, LoadOptions, load_options

_PASSED = (
    *("security_protocol", "sasl_mechanism", "sasl_username", "sasl_password"),
    *("ssl_ca_location", "ssl_certificate_location", "ssl_key_location", "ssl_key_password"),
)
"""librdkafka has these properties, with dots for the underscores."""
_FORMS = {
    "brokers": (r"[^@]+", "a list of HOST:PORT"),
    "topic": (r"[\w.-]{1,249}", "the name of one topic"),
    "on_error": ("reject|stop", "'reject' or 'stop'"),
    "on_conflict": ("replace|update", "'replace' or 'update'"),
    "key_format": ("text|integer", "'text' or 'integer'"),
    "max_rejects": (r"[1-9]\d{0,6}", "a number from 1 to 9999999"),
    "schema_registry": (r"https?://[^@\s?]+", "an HTTP URL without credentials"),
}
_KNOWN = (
    *(_FORMS | dict.fromkeys(LOAD_OPTIONS)),
    "start",
    "group_id",
    "columns",
    "delimiter",
    "schema_registry_username",
    "schema_registry_password",
    *_PASSED,
)
_PROTOCOLS = {"ssl_": ("ssl", "sasl_ssl"), "sasl_": ("sasl_ssl", "sasl_plaintext")}
"""librdkafka ignores the options with each prefix, unless `security_protocol` is one of these."""


def check_options(source: KafkaSource) -> None:
    """Raise ProgrammingError for an unknown, invalid or missing option. The error quotes no value."""
    for name, value in source.options:
        if name not in _KNOWN:
            hint = f"The parameters are: {', '.join(_KNOWN)}."
            raise ProgrammingError(f'unrecognized source parameter "{name}"', sqlstate="22023", hint=hint)
        if name in _FORMS and not re.fullmatch(_FORMS[name][0], value, re.ASCII):
            raise ProgrammingError(f"{name} must be {_FORMS[name][1]}", sqlstate="22023")
    for name in ("brokers", "topic", *["schema_registry"] * (source.format == "AVRO")):
        if not source.option(name):
            raise ProgrammingError(f'the source requires the parameter "{name}"', sqlstate="22023")
    check_security(source)
    record_options(source)
    for name in ("on_conflict", "version_column") if source.envelope == "INSERT" else ():
        if source.option(name):
            raise ProgrammingError(f"{name} requires ENVELOPE UPSERT or DEBEZIUM", sqlstate="22023")
    if source.envelope == "DEBEZIUM" and source.option("epoch_unit"):
        raise ProgrammingError(
            "ENVELOPE DEBEZIUM has no epoch_unit, since each of its types has another",
            sqlstate="22023",
            hint="Let the connector send schemas.",
        )
    if source.format == "CSV":
        if source.envelope == "DEBEZIUM":
            raise ProgrammingError("ENVELOPE DEBEZIUM requires FORMAT JSON or AVRO", sqlstate="22023")
        checked_delimiter(source.option("delimiter", ","))
        csv_names(source)


def check_security(source: KafkaSource) -> None:
    """Raise ProgrammingError if a TLS or SASL option would have no effect."""
    for prefix, protocols in _PROTOCOLS.items():
        given = [name for name, _ in source.options if name.startswith(prefix)]
        if given and source.option("security_protocol").lower() not in protocols:
            raise ProgrammingError(
                f"{given[0]} requires security_protocol = '{protocols[0]}' or '{protocols[1]}'",
                sqlstate="22023",
                hint="Without it, the parameter would be ignored.",
            )


def record_options(source: KafkaSource) -> LoadOptions:
    """Return what the records of a source mean. Raises ProgrammingError."""
    options = load_options({"unknown_fields": "ignore"} | dict(source.options))
    return replace(options, has_json_in_strings=source.format != "JSON" or source.envelope == "DEBEZIUM")


def csv_names(source: KafkaSource) -> list[str]:
    """Return the names of the fields of a CSV message. Raises ProgrammingError."""
    if not source.option("columns"):
        raise ProgrammingError(
            "FORMAT CSV requires the names of its fields, as in columns = 'id, name'", sqlstate="22023"
        )
    return distinct_names(map(str.strip, source.option("columns").split(",")))


def max_rejects(source: KafkaSource) -> int:
    """Return how many rejects are kept for each partition."""
    return int(source.option("max_rejects", "1000"))


def connection_properties(source: KafkaSource) -> dict[str, object]:
    """Return the configuration with which any client of librdkafka reaches the brokers."""
    return {
        "bootstrap.servers": source.option("brokers"),
        "client.id": "duckraft",
        **{name.replace("_", "."): value for name, value in source.options if name in _PASSED},
    }


def consumer_properties(source: KafkaSource) -> dict[str, object]:
    """Return the configuration of librdkafka's consumer."""
    return connection_properties(source) | {
        "group.id": source.option("group_id") or f"duckraft-{source.name}",
        "enable.auto.commit": False,
        "enable.auto.offset.store": False,
        "enable.partition.eof": True,
        "auto.offset.reset": "error",
        "isolation.level": "read_committed",
        "check.crcs": True,
        "queued.max.messages.kbytes": 32 << 10,
        "fetch.queue.backoff.ms": 20,
        "fetch.wait.max.ms": 250,
        "session.timeout.ms": 6000,  # Closing waits this long for a commit to an unreachable broker.
    }
