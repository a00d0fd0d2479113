"""Emulates `enable_profiling` and `profiling_output`, so that only the user's statement is profiled.

DuckDB keeps the profile of each connection's last statement. The session's connections therefore profile without
output, and when a query's last row is read, the profile is taken from the connection that produced the rows.

A JSON profile contains the user's SQL. A statement that ran on several connections or nodes, as writes do, reports its
time but no operators. Failing to write a profile causes only a warning.
"""

from __future__ import annotations

import json
import time
from functools import partial
from typing import Any

from ...adapter import duck
from ...errors import Error, Notice
from ...gateway.connections.session_connections import PROFILING
from ...gateway.results.result import Result
from ...gateway.results.row_source import BATCH_ROWS
from ...gateway.settings.global_settings import Value
from ...parser.classify import StatementKind
from ...parser.configuration import Configuration, parse_configuration
from ...parser.statement import Statement
from ...parser.utility import Call
from ...types import Column, quote_string
from ..context import Context
from . import emulated_settings
from .duckdb_settings import assigned_value

FORMAT, OUTPUT = "enable_profiling", "profiling_output"
SWITCHES = frozenset(
    {
        FORMAT,
        OUTPUT,
        "profile_output",
        "enable_profile",
        "disable_profile",
        "disable_profiling",
        "profiling_mode",
    }
)
"""These settings and pragmas control profiling."""

_ARGUMENTS = {
    "format": FORMAT,
    "save_location": OUTPUT,
    "coverage": "profiling_coverage",
    "mode": "profiling_mode",
    "metrics": "tracked_metrics",
}
"""This maps the arguments of `CALL enable_profiling` to settings, in the order in which they are set."""
_SILENT = "no_output"
_RENDERED_FORMATS = frozenset({"json", "html", "graphviz", "yaml", "mermaid"})
"""DuckDB's client can render a profile in these formats. All others fall back to `text`."""


def configure(context: Context, parsed: Configuration) -> None:
    """Turn profiling on or off, or change its format or file, by SET, RESET or PRAGMA. Raises errors.Error."""
    before = {
        name: context.settings.emulated[name].text
        for name in (OUTPUT, FORMAT)
        if name in context.settings.emulated
    }
    with emulated_settings.validation_instance() as validator:
        if FORMAT in before:  # DuckDB rejects a file name that does not match the format.
            duck.execute(validator, f"SET {FORMAT} = {quote_string(before[FORMAT])}")
        # The resulting value cannot be queried, because DuckDB would write a profile of that query.
        duck.execute(validator, parsed.text)
    form, output = before.get(FORMAT), before.get(OUTPUT)
    name, value = parsed.name, assigned_value(context.connections.gateway, parsed)
    if name.endswith("_output"):
        output = value
    elif parsed.resets or name.startswith("disable"):
        form = None
    else:
        form = value.lower() if value and name == FORMAT else form or "query_tree"
    silently = f"RESET {FORMAT}" if form is None else f"SET {FORMAT} = '{_SILENT}'"
    duck.execute(context.connections.gateway, silently)
    context.connections.apply_to_shards(PROFILING, silently)
    emulated_settings.store(context, FORMAT, None if form is None else Value(form))
    emulated_settings.store(context, OUTPUT, Value(output) if output else None)


def call(context: Context, sql: str, parsed: Call) -> Result:
    """Run `CALL enable_profiling(…)` or `CALL disable_profiling()`. Raises errors.Error."""
    duck.rows(context.connections.gateway, f"EXPLAIN {sql}")  # DuckDB validates the arguments.
    given = {name or "metrics": value for name, value in parsed.arguments.items()}
    if "format" not in given:
        configure(context, parse_configuration(f"PRAGMA {parsed.function}"))
    for argument, name in _ARGUMENTS.items():
        if argument in given:
            context.run(f"SET {name} = {given[argument]}")
    return Result((Column("Success", "BOOLEAN"),), "CALL", rowcount=0)


def write_when_finished(context: Context, sql: str, result: Result) -> None:
    """Arrange for the profile of the statement that has just run to be written when its last row is read."""
    form = context.settings.emulated[FORMAT].text
    statement = Statement(sql)
    if form == _SILENT or statement.kind is StatementKind.SETTING or "_profiling" in sql[:30].lower():
        return
    coverage = context.connections.settings.get(" profiling_coverage", ("",))[0]
    if statement.kind is not StatementKind.QUERY and "all" not in coverage.lower():
        return
    source = getattr(
        result.source, "connection", result.source
    )  # With streamed fragments, this is the merge's connection.
    source = source if isinstance(source, duck.Connection) else None
    output = context.settings.emulated.get(OUTPUT)
    execution = context.execution
    write = partial(_write, context, execution.statement, execution.started_at, source, form, output)
    if result.streaming:
        result.on_last_row = write
        result.keep(BATCH_ROWS)  # This completes most results, even if the client never reads them.
    else:
        write()


def _write(
    context: Context,
    statement: str,
    started_at: float,
    source: duck.Connection | None,
    form: str,
    output: Value | None,
) -> None:
    """Write a statement's profile to the output file, or else send it as a notice. A failure only warns."""
    try:
        text = _profile(statement, time.time() - started_at, source, form)
        if output is None:
            context.notices.append(Notice(text.rstrip()))
            return
        # Write through DuckDB, whose settings decide which files are allowed.
        with context.gateway.internal_connection() as connection:
            copy = f"COPY (SELECT encode($1::VARCHAR)) TO {quote_string(output.text)} (FORMAT blob)"
            duck.execute(connection, copy, [text])
    except Error as error:
        message = f"could not write the profile: {error.message}"
        context.notices.append(Notice(message, sqlstate="01000", severity="WARNING"))


def _profile(statement: str, time_s: float, source: duck.Connection | None, form: str) -> str:
    """Render a statement's profile in a format. Without a source connection, it has only the SQL and time."""
    if form != "json":
        if source is None:
            return f"{statement}\nTotal Time: {time_s:.4f}s\n"
        rendered_format: Any = (
            form if form in _RENDERED_FORMATS else "text"
        )  # The client's type stubs lack some of its formats.
        return duck.guarded(partial(source.get_profiling_information, rendered_format))
    whole = {"sql": statement, "total_time": time_s}
    if source is None:
        return json.dumps({"query": whole}, indent=4)
    profile = json.loads(duck.guarded(source.get_profiling_information))
    tracked = profile.get("query", {})
    tracked.update({name: value for name, value in whole.items() if name in tracked})
    return json.dumps(profile, indent=4)
