"""Runs the queries of a change batch, in the session's DuckDB connection and under its settings."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from ...adapter import duck
from ...adapter.arrow_queries import query_batch
from ...adapter.input_stream import registered_batch
from ...adapter.returning import run_returning
from ...errors import DataError, IntegrityError, NotSupportedError, ProgrammingError
from ...executor import last_value
from ...executor.context import Context
from ...gateway.results.result import Result
from ...gateway.results.row_references import exact_result
from ...node_requests import Execute
from ...parser.dml import Action
from ...parser.parameters import check_parameters, parameters_in
from ...parser.statement import Statement
from ...storage.failures import UnsupportedError
from ...storage.row_selection import take
from ...types import Parameters
from ...wal.rows import INPUT_ROWS, ROWS_NAME, without_views
from ..returning import wants_exact
from .array_parameters import unnested_arrays
from .finished_source import as_source, source_digest
from .plans import INVALID, SOURCE, BatchPlan
from .row_lookup import values_in

MAX_ROWS, MAX_BYTES = 122_880, 16 << 20
"""A statement with more rows than this is faster as a join in DuckDB."""
MAX_INSERTED_ROWS = 32_768
"""A plain INSERT of more rows than this is faster as a bulk load."""

_REJECTED = (DataError, IntegrityError, NotSupportedError, ProgrammingError, pa.ArrowException)
"""DuckDB raises its own error for such a statement, or runs it after all."""


@contextmanager
def declining() -> Iterator[None]:
    """Turn the errors that DuckDB is to report into UnsupportedError."""
    try:
        yield
    except _REJECTED as error:
        raise UnsupportedError(f"DuckDB has to decide on an error: {error}") from None


def max_rows_of(statement: Statement) -> int:
    """Return how many rows a statement may have."""
    parts = statement.insert if statement.verb == "INSERT" else None
    return MAX_INSERTED_ROWS if parts is not None and not parts.handles_conflicts else MAX_ROWS


def verdicts_of(rows: pa.RecordBatch) -> NDArray[np.int8]:
    """Return the first column of the result of one of a plan's queries."""
    column = rows.column(0)
    if column.null_count:
        raise UnsupportedError("a constraint has no verdict")
    return np.frombuffer(column.buffers()[1], np.int8, len(column), column.offset)


class Evaluation:
    """An `Evaluation` belongs to one execution of a statement. Its methods raise UnsupportedError or errors.Error.

    `source` has the rows of `BatchPlan.source` without their verdict, once they have been read.
    """

    def __init__(
        self,
        context: Context,
        plan: BatchPlan,
        statement: Statement,
        parameters: Parameters,
        uploaded: pa.RecordBatch | None,
    ) -> None:
        self.context = context
        self.plan = plan
        self.statement = statement
        self.parameters = parameters
        self.source: pa.RecordBatch | None = None
        self._uploaded = uploaded
        self._is_valid = False

    def read_source(self) -> None:
        """Evaluate the source, after having DuckDB validate it if the plan is new."""
        context, plan, target = self.context, self.plan, self.plan.target
        check_parameters(self.statement.numbered.text, self.parameters)
        context.session.variables.prepare_for(" ".join(target.defaults.values()))
        last_value.before_write(context, self.statement)
        if plan.is_bound and self._uploaded is not None and self._is_finished():
            self.source, self._is_valid = as_source(plan, self._uploaded), True
            return
        for probe in plan.probes:
            self._query(probe, INPUT_ROWS, self._uploaded)
        plan.probes = ()
        query, given = plan.source, self._uploaded
        if given is None and (arrays := unnested_arrays(query, self.parameters)) is not None:
            query, given = arrays
        if (rows := self._query(query, INPUT_ROWS, given, max_rows_of(self.statement))) is None:
            raise UnsupportedError("it has no rows")
        self._is_valid = bool(verdicts_of(rows).all())
        if plan.merge.parts and plan.merge.key is not None:
            keys = target.conformed(rows.columns[1 : 1 + len(plan.merge.parts)], plan.merge.key.positions)
            if plan.merge.source_alias:
                fields = without_views(pa.RecordBatch.from_struct_array(rows.column(-1)))
                keys = keys.append_column(SOURCE, fields.to_struct_array())
            self.source = keys
        else:
            self.source = self.whole_rows(rows)

    def _is_finished(self) -> bool:
        """Return whether a coordinator has evaluated the uploaded rows, for the very same columns and constraints."""
        request = self.context.call.request
        return isinstance(request, Execute) and request.checked == source_digest(self.plan)

    def valid_source(self) -> pa.RecordBatch:
        """Return the source if all its rows are valid."""
        if self.source is None or not self._is_valid:
            raise UnsupportedError("a row violates a constraint")
        return self.source

    def note_last_value(self) -> None:
        """Record the value that the last row has drawn from a sequence, for `lastval()`."""
        if self.plan.serial is not None and self.source is not None:
            last_value.record(self.context, [self.source.column(self.plan.serial)[-1].as_py()])

    def unmatched_rows(self, source: pa.RecordBatch) -> tuple[list[int], pa.RecordBatch | None]:
        """Apply WHEN NOT MATCHED to source rows. Return the positions of those that insert a row, and the new rows."""
        target, merge = self.plan.target, self.plan.merge
        numbers = [
            number for number, clause in enumerate(merge.unmatched, 1) if clause.action is Action.INSERT
        ]
        rows = self.clauses(self.plan.unmatched, source)
        if (
            rows is None
            or merge.key is None
            or not len(chosen := np.flatnonzero(np.isin(verdicts_of(rows), numbers)))
        ):
            return [], None
        new = take(self.whole_rows(rows), chosen)
        if values_in(target, new, merge.key.positions) != values_in(
            target, take(source, chosen), merge.key.positions
        ):
            raise UnsupportedError("it inserts another key than it has looked for")
        return chosen.tolist(), new

    def whole_rows(self, rows: pa.RecordBatch) -> pa.RecordBatch:
        """Return the table's columns from the result of a query that has them after its verdict."""
        width = len(self.plan.target.columns)
        return self.plan.target.conformed(rows.columns[1 : 1 + width], range(width))

    def clauses(self, query: str, rows: pa.RecordBatch) -> pa.RecordBatch | None:
        """Run the query of some clauses over rows, and return its result, or None if there are no rows."""
        result = self._query(query, ROWS_NAME, rows)
        if len(result or ()) != len(rows) or (result is not None and (verdicts_of(result) == INVALID).any()):
            raise UnsupportedError("a row violates a constraint or a policy")
        return result

    def returned(self, rows: pa.RecordBatch) -> Result:
        """Return the result of RETURNING for the whole rows that the statement writes."""
        plan, connection = self.plan, self.context.connections.gateway
        exact = wants_exact(self.context.returning_as_arrow, self.statement.text, plan.target.table)
        with registered_batch(connection, ROWS_NAME, rows):
            columns, returned = run_returning(
                connection, plan.returning, parameters_in(plan.returning, self.parameters), exact
            )
        result = Result(columns, plan.tag(len(rows)), rows=returned, rowcount=len(rows))
        return result if exact is None else exact_result(result)

    def _query(
        self, query: str, name: str, rows: pa.RecordBatch | None, max_rows: int = MAX_ROWS
    ) -> pa.RecordBatch | None:
        """Run a query that may read `rows` as the table `name`, and return its rows, or None if it has none."""
        plan, connections = self.plan, self.context.connections
        # The types of a source are known only after it has been read once.
        is_plain = plan.target.is_plain and (plan.is_bound or not plan.merge.source_alias)
        parameters = parameters_in(query, self.parameters)
        if rows is None:
            stream = duck.arrow_stream(
                connections.gateway, query, parameters, max_rows + 1, plain_texts=True, is_plain=is_plain
            )
        else:
            settings = connections.nondefault_settings()
            stream = query_batch(
                connections.gateway,
                query,
                name,
                rows,
                max_rows + 1,
                is_plain=is_plain,
                parameters=parameters,
                version=(plan, settings) if plan.is_reusable else None,
            )
        batches, count, size_bytes = [], 0, 0
        with closing(stream):
            for batch in stream:
                count, size_bytes = count + len(batch), size_bytes + batch.nbytes
                # Values that were drawn from a sequence must not be lost.
                if not plan.draws and (count > max_rows or size_bytes > MAX_BYTES):
                    raise UnsupportedError("it has too many rows")
                batches.append(batch)
        return None if not count else batches[0] if len(batches) == 1 else pa.concat_batches(batches)
