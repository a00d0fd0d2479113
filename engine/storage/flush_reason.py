"""Names the reasons for flushing a memtable, by which a metric counts the flushes."""

from __future__ import annotations

from enum import StrEnum


class FlushReason(StrEnum):
    """A `FlushReason` says who needed pending rows in DuckDB. No statement waits for the first two."""

    AGE = "age"
    SIZE = "size"
    OVERLAY = "overlay"
    """Reading the pending rows has cost queued queries as much as a flush, so the background flusher came early."""
    FULL = "full"
    """A writer has outrun the background flusher."""
    QUERY = "query"
    """A query cannot use an overlay, or is much faster without one."""
    STATEMENT = "statement"
    """DML or DDL runs in DuckDB, or a transaction takes a snapshot on which it may write."""
    CHECKPOINT = "checkpoint"
    COMPACTION = "compaction"
