"""The settings of the archive as SQL has them: their names, and the texts of their values.

Leaves to others: keeping them (`catalog/archiving.py`), the statements that change them (`admin/commands/backups.py`).
"""

from __future__ import annotations

import os

from ..catalog.archiving import ArchiveSettings
from ..catalog.capture import capture_setting, streamed_keys
from ..errors import ProgrammingError
from ..lazy import dataclass
from ..parser.durations import shown

_LONGEST_S = 100 * 365 * 86_400


@dataclass(frozen=True, slots=True)
class ArchiveSetting:
    """One of them. field: of `ArchiveSettings`; those that end with `_s` are spans of time."""

    name: str
    field: str
    takes: str
    meaning: str

    @property
    def names_file(self) -> bool:
        """Whether its value is a place outside of the database."""
        return self.field in ("location", "key_file")

    def text(self, settings: ArchiveSettings) -> str:
        """Its value, as SHOW gives it."""
        value = getattr(settings, self.field)
        return value if isinstance(value, str) else shown(round(value * 1000))

    def value(self, text: str | None) -> str | float:
        """What a text means for its field; None means the default. Raises ProgrammingError (22023)."""
        default: str | float = getattr(ArchiveSettings(), self.field)
        if text is None:
            return default
        if self.field == "key_file" and text:  # The next process may begin in another directory.
            return os.path.abspath(os.path.expanduser(text))  # noqa: PTH100, PTH111  (Path raises for "~nobody-here")
        if self.names_file:
            return text
        if self.field == "capture":
            return capture_setting(streamed_keys(text))
        from ..parser.timestamps import span_us  # Late: it loads the time zones.

        span_s = (span_us(text) or 0) / 1e6
        if not 1 <= span_s <= _LONGEST_S:
            raise ProgrammingError(
                f'invalid value for "{self.name}": "{text}"',
                sqlstate="22023",
                hint="Use a duration from 1 second to 100 years, with a unit: '12h', '30 days'.",
            )
        return span_s


OF_ARCHIVE = {
    setting.name: setting
    for setting in (
        ArchiveSetting("archive", "location", "a directory, `s3://…`", "Archive location"),
        ArchiveSetting("archive_key_file", "key_file", "a file", "Key file that encrypts the archive"),
        ArchiveSetting(
            "archive_retention", "retention_s", "a duration", "Retention period for point-in-time recovery"
        ),
        ArchiveSetting(
            "archive_backup_interval", "backup_interval_s", "a duration", "Interval between base backups"
        ),
        ArchiveSetting(
            "archive_capture", "capture", "table names", "Tables whose rows are logged for `SUBSCRIBE`"
        ),
    )
}
"""By name."""


def texts_of(settings: ArchiveSettings) -> dict[str, str]:
    """The values of all, by name."""
    return {name: setting.text(settings) for name, setting in OF_ARCHIVE.items()}
