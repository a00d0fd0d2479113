"""A coordinator sends a group the source of a change batch as it has evaluated it, so that the group need not.

The rows are still the input of an ordinary statement. A group therefore gets the same result if it ignores that they
are finished, as it does if DuckDB runs the statement, its table differs, or it has an earlier release.
"""

from __future__ import annotations

import pyarrow as pa

from .plans import SOURCE, BatchPlan


def source_digest(plan: BatchPlan) -> str:
    """Return a text that is equal for two plans only if one can take the finished source of the other."""
    constraints, key = plan.target.constraints_digest, plan.merge.key
    return constraints if plan.verb == "INSERT" or key is None else f"{constraints} {key.positions}"


def as_input(plan: BatchPlan, source: pa.RecordBatch) -> pa.RecordBatch:
    """Return the rows to send for a source. If it has columns of its own, the key follows them under other names."""
    if not plan.merge.source_alias:
        return source
    rows = pa.RecordBatch.from_struct_array(
        source.column(SOURCE)
    )  # Its fields keep the metadata of a GEOMETRY.
    for at, part in enumerate(source.columns[:-1]):
        rows = rows.append_column(f"duckraft key {at}", part)
    return rows


def as_source(plan: BatchPlan, rows: pa.RecordBatch) -> pa.RecordBatch:
    """Reverse `as_input`."""
    target, merge = plan.target, plan.merge
    if plan.verb == "INSERT" or merge.key is None:
        return target.conformed(rows.columns, range(len(target.columns)))
    width = rows.num_columns - len(merge.key.positions)
    key = target.conformed(rows.columns[width:], merge.key.positions)
    return key.append_column(SOURCE, rows.select(range(width)).to_struct_array()) if width else key
