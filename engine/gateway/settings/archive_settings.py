"""Gives each archive setting its SQL name, and the rules to parse and format its value.

`catalog/archive_settings.py` stores them, and `admin/commands/backups.py` has the statements that change them.
"""

from __future__ import annotations

import os

from ...catalog.archive_settings import ArchiveSettings
from ...catalog.capture import capture_setting, streamed_keys
from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.durations import format_duration

_MAX_DURATION_S = 100 * 365 * 86_400


@dataclass(frozen=True, slots=True)
class ArchiveSetting:
    """This describes one archive setting. `field` is its field in `ArchiveSettings`, where `_s` marks a duration."""

    name: str
    field: str
    takes: str
    meaning: str

    @property
    def names_file(self) -> bool:
        """Return whether this setting takes a path or URL: the archive location or its key file."""
        return self.field in ("location", "key_file")

    def text(self, settings: ArchiveSettings) -> str:
        """Return the setting's value as SHOW displays it."""
        value = getattr(settings, self.field)
        return value if isinstance(value, str) else format_duration(round(value * 1000))

    def value(self, text: str | None) -> str | float:
        """Parse a value for the setting's field, or return the default for None. Raises ProgrammingError (22023)."""
        default: str | float = getattr(ArchiveSettings(), self.field)
        if text is None:
            return default
        if self.field == "key_file" and text:  # The next process may start in another directory.
            return os.path.abspath(os.path.expanduser(text))  # noqa: PTH100, PTH111  (Path raises for "~nobody-here")
        if self.names_file:
            return text
        if self.field == "capture":
            return capture_setting(streamed_keys(text))
        from ...parser.timestamps import parse_interval_us  # Imported lazily: it loads the time zones.

        span_s = (parse_interval_us(text) or 0) / 1e6
        if not 1 <= span_s <= _MAX_DURATION_S:
            raise ProgrammingError(
                f'invalid value for "{self.name}": "{text}"',
                sqlstate="22023",
                hint="Use a duration from 1 second to 100 years, with a unit: '12h', '30 days'.",
            )
        return span_s


ARCHIVE_SETTINGS = {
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


def texts_of(settings: ArchiveSettings) -> dict[str, str]:
    """Return the displayed values of all archive settings, by name."""
    return {name: setting.text(settings) for name, setting in ARCHIVE_SETTINGS.items()}
