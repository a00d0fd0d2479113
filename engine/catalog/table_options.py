"""Table options, set by `ALTER TABLE … SET (…)`, define a TTL or make a table a materialized view.

Like owners, they are stored separately from the tables, since no shard needs them and no layout changes them.
"""

from __future__ import annotations

from ..lazy import dataclass
from ..parser.sort_keys import SortKey, sort_key_text
from ..types import quote_string

TEXT_OPTIONS = ("ttl", "ttl_column", "query", "refresh_interval", "rollup_of", "rollup_query", "rollup_merge")


@dataclass(frozen=True, slots=True)
class TableOptions:
    """These are the options of one table or incremental view.

    - `ttl` and `refresh_interval` are as the user wrote them, or empty. `interval_s` is the length, with 30-day months.
    - `query` is empty for an ordinary table.
    - `is_trusted` means that a fully privileged user set the options, which matters while the table has no owner.
    - `built_with` has the session settings of an incremental view as JSON, and is otherwise empty.
    - `ttl_zones` lists the server's time zones under this TTL, in any of which a local time may have been written.
    """

    ttl: str = ""
    ttl_column: str = ""
    query: str = ""
    refresh_interval: str = ""
    is_populated: bool = True
    is_trusted: bool = False
    interval_s: float = 0.0
    built_with: str = ""
    ttl_zones: tuple[str, ...] = ()
    sort_key: SortKey = ()
    """An incremental view keeps its sort key here, because the tables that store it are replaced."""
    keeps_expired: bool = False
    """This marks an incremental view whose rollup tables are dropped with it."""
    rollup_of: str = ""
    """A rollup table gets the result of `rollup_query` for the rows that expire in the table of this name."""
    rollup_query: str = ""
    rollup_merge: str = ""
    """This select list combines a rollup table's rows under GROUP BY ALL."""

    @property
    def is_incremental(self) -> bool:
        """Return whether the options belong to an incremental view."""
        return bool(self.built_with)

    @property
    def job_kind(self) -> str:
        """Return the kind of background job that the options call for: `ttl`, `compaction`, `refresh` or ""."""
        if self.ttl or self.is_incremental:
            return "ttl" if self.ttl else "compaction"
        return "refresh" if self.refresh_interval else ""

    @property
    def settings(self) -> dict[str, str]:
        """Return the non-default options by their SQL names."""
        if self.is_incremental:
            texts = {
                "incremental": "true",
                "sorted_by": sort_key_text(self.sort_key),
                "keep_expired": "true" * self.keeps_expired,
            }
        else:
            texts = {name: getattr(self, name) for name in TEXT_OPTIONS}
        return {name: text for name, text in texts.items() if text} | (
            {} if self.is_populated else {"populated": "false"}
        )


def set_clause(settings: dict[str, str]) -> str:
    """Return the SET clause of ALTER TABLE for these options."""
    return f"SET ({', '.join(f'{name} = {quote_string(value)}' for name, value in settings.items())})"
