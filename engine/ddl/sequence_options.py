"""The ALTER SEQUENCE options that DuckDB lacks work by recreating the sequence at its position.

    ALTER SEQUENCE s RESTART [WITH n] | START [WITH] n | INCREMENT [BY] n | [NO] MINVALUE [n] | [NO] MAXVALUE [n]
        | [NO] CYCLE | CACHE n | AS type

The options have PostgreSQL's semantics, and a failed statement leaves the sequence unchanged.
`gateway/sequences/blocks.py` tracks a sequence's position.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from ..adapter import duck
from ..catalog.objects import Sequence
from ..errors import DataError
from ..gateway.connections import SessionConnections
from ..gateway.default_database import HOME
from ..gateway.gateway import Gateway
from ..lazy import dataclass
from ..parser.alter_sequence import Option
from ..types import fold_sql, quote_identifier, quote_string

_MAX_BIGINT = (1 << 63) - 1


@dataclass(frozen=True, slots=True)
class _SequenceState:
    """This is a sequence's options and position. `last` is the last value drawn; if it is None, `first` is the next."""

    start: int
    minimum: int
    maximum: int
    step: int
    cycles: bool
    last: int | None
    first: int

    @property
    def options(self) -> str:
        """Return the options in the syntax of CREATE SEQUENCE."""
        return (
            f"INCREMENT BY {self.step} MINVALUE {self.minimum} MAXVALUE {self.maximum} START WITH {self.start}"
            f" {'CYCLE' if self.cycles else 'NO CYCLE'}"
        )


def change_options(
    gateway: Gateway, connections: SessionConnections, sequence: Sequence, options: Iterable[Option]
) -> None:
    """Apply ALTER SEQUENCE options to a sequence. The caller holds the write lock. Raises errors.Error."""
    before = _read_state(gateway, sequence)
    after = _changed(before, options)
    name = f"{quote_identifier(sequence.schema)}.{quote_identifier(sequence.name)}"
    made = replace(
        sequence,
        sql=f"CREATE SEQUENCE {HOME}.{name} {after.options}",
        reserved=None if after.last is None else sequence.reserved,
        first=after.first if after.last is None else None,
    )
    connection = connections.gateway
    duck.begin(connection)
    try:
        duck.execute(connection, made.sql.replace("CREATE", "CREATE OR REPLACE", 1))
        value, was_drawn = (after.first, "false") if after.last is None else (after.last, "true")
        duck.execute(connection, f"SELECT setval({quote_string(name)}, {value}, {was_drawn})")
        gateway.catalogs.publish(gateway.catalog.with_sequence(made).next_version())
    except BaseException:
        duck.clean_up(connection, "ROLLBACK")
        raise
    duck.execute(connection, "COMMIT")
    gateway.sequences.forget(made)


def _read_state(gateway: Gateway, sequence: Sequence) -> _SequenceState:
    """Read a sequence's current options and position from DuckDB."""
    with gateway.internal_connection() as connection:
        ((start, minimum, maximum, step, cycles, last),) = duck.rows(
            connection,
            "SELECT start_value, min_value, max_value, increment_by, cycle, last_value"
            " FROM system.main.duckdb_sequences() WHERE database_name = $1"
            f" AND {fold_sql('schema_name')} = $2 AND {fold_sql('sequence_name')} = $3",
            [HOME, *sequence.key],
        )
    first = start if sequence.first is None else sequence.first
    return _SequenceState(start, minimum, maximum, step, cycles, last, first)


def _changed(state: _SequenceState, options: Iterable[Option]) -> _SequenceState:
    """Return a sequence's state after ALTER SEQUENCE options. Raises DataError if its value is out of range."""
    restart: int | None = None
    restarts = False
    for option, number in options:  # CACHE and AS have no effect.
        if option == "RESTART":
            restarts, restart = True, number
        elif option == "CYCLE":
            state = replace(state, cycles=number is not None)
        elif option == "MINVALUE":
            state = replace(
                state, minimum=(1 if state.step > 0 else -_MAX_BIGINT - 1) if number is None else number
            )
        elif option == "MAXVALUE":
            state = replace(
                state, maximum=(_MAX_BIGINT if state.step > 0 else -1) if number is None else number
            )
        elif option == "START" and number is not None:
            state = replace(state, start=number)
        elif option == "INCREMENT" and number is not None:
            state = replace(state, step=number)
    if restarts:
        state = replace(state, last=None, first=state.start if restart is None else restart)
    value = state.first if state.last is None else state.last
    if not state.minimum <= value <= state.maximum:
        what = "RESTART" if state.last is None else "last"
        raise DataError(
            f"{what} value ({value}) is not between MINVALUE ({state.minimum}) and MAXVALUE ({state.maximum})",
            sqlstate="22023",
            hint="Use RESTART WITH and a value in that range.",
        )
    return state
