"""What `ALTER TABLE … SET (…)` says of a table: its retention, or what makes it a materialized view.

They are kept beside the tables, as owners are, since no shard needs them and no layout changes them.
"""

from __future__ import annotations

from ..lazy import dataclass
from ..parser.sort_keys import SortKey, sort_key_text
from ..types import quote_string

TEXT_OPTIONS = ("ttl", "ttl_column", "query", "refresh_interval", "rollup_of", "rollup_query", "rollup_merge")


@dataclass(frozen=True, slots=True)
class TableOptions:
    """ttl, refresh_interval: intervals as the user wrote them; empty for none. query: empty for an ordinary table.

    is_trusted: whether they were set by somebody who may do everything, which matters while the table has no owner.
    interval_s: the length of its TTL or refresh interval, with months of 30 days. built_with: of a view that
    is incremental, the session settings that it is evaluated with, as JSON; empty for all others. ttl_zones:
    the time zones that the server has had under this TTL, in any of which a local time may have been written.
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
        """Whether they are those of an incremental view."""
        return bool(self.built_with)

    @property
    def settings(self) -> dict[str, str]:
        """Those that are not the defaults, by their names in SQL."""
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
    """What follows the name in the ALTER TABLE that sets these."""
    return f"SET ({', '.join(f'{name} = {quote_string(value)}' for name, value in settings.items())})"
