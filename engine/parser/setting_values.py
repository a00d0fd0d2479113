"""These are the types of values that settings take. Each turns what a user writes into one canonical text."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from urllib.parse import urlsplit

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass, regex
from .durations import format_duration, milliseconds

_BOOLEANS = dict.fromkeys(("on", "1", "t", "tr", "tru", "true", "y", "ye", "yes"), "on") | dict.fromkeys(
    ("off", "of", "0", "f", "fa", "fal", "fals", "false", "n", "no"), "off"
)
"""PostgreSQL accepts any unambiguous prefix."""
_SIZE = regex(r"([0-9]+)([KMGT])(I?)B")


@dataclass(frozen=True, slots=True)
class SettingType:
    """`SettingType` defines what a setting accepts.

    `takes` describes that for users. `read` takes a value and the setting's name, and returns the canonical text, or
    None if invalid.
    """

    takes: str
    read: Callable[[str, str], str | None]


def one_of(*words: str, unsupported: Collection[str] = ()) -> SettingType:
    """Return a setting validator that accepts one of `words`, in any case and with blanks, hyphens or underscores.

    It raises NotSupportedError for PostgreSQL's `unsupported` values.
    """
    known = {word.replace("_", " "): str(word) for word in words}

    def read(value: str, name: str) -> str | None:
        if (folded := value.strip().lower()) in unsupported:
            raise NotSupportedError(
                f'the value "{folded}" of "{name}" is not supported', hint=f"Use {' or '.join(words)}."
            )
        return known.get(re.sub(r"[\s_-]+", " ", folded))

    return SettingType(", ".join(known.values()), read)


def boolean(*others: str) -> SettingType:
    """Return a setting validator that normalizes Boolean spellings to `on` or `off`, and also accepts `others`."""
    known = _BOOLEANS | {word: word for word in others}
    return SettingType(", ".join(("on", "off", *others)), lambda value, _: known.get(value.strip().lower()))


def is_on(name: str, value: str) -> bool:
    """Read the Boolean value of an option or argument. Raises ProgrammingError (22023)."""
    if (text := boolean().read(value, name)) is None:
        raise ProgrammingError(f'parameter "{name}" requires a Boolean value', sqlstate="22023")
    return text == "on"


def matching(pattern: str, accepts: str, fold: Callable[[str], str] = str.lower) -> SettingType:
    """Return a setting validator that accepts a regex's matches in any case, removes blanks, and folds their case."""

    def read(value: str, _name: str) -> str | None:
        is_valid = re.fullmatch(pattern, value.strip(), re.IGNORECASE | re.ASCII)
        return fold("".join(value.split())) if is_valid else None

    return SettingType(accepts, read)


def duration(minimum: str = "", maximum: str = "", *, zero: str = "", off: str = "") -> SettingType:
    """Return a setting validator that accepts a duration within optional bounds, and normalizes it, as in `5s`.

    `zero` and `off` describe those values if they are special.
    """
    accepts = "a duration" + (maximum and f" from {minimum} to {maximum}") + (zero and f"; 0 for {zero}")

    def read(value: str, name: str) -> str:
        if off and value.lower() == "off":
            return "off"
        given_ms = milliseconds(value, name)
        is_bounded = maximum and (given_ms or not zero)
        if is_bounded and not milliseconds(minimum, name) <= given_ms <= milliseconds(maximum, name):
            raise ProgrammingError(
                f'{value} is outside the valid range for "{name}"', sqlstate="22023", hint=f"Use {accepts}."
            )
        return format_duration(given_ms)

    return SettingType(accepts + (off and f", off for {off}"), read)


def size_bytes(value: str) -> int:
    """Return the bytes of a size that a setting has accepted, such as 10GB, 64MiB or 0."""
    if (found := _SIZE.fullmatch(value.upper())) is None:
        return 0
    return int(int(found[1]) * (1024 if found[3] else 1000) ** ("KMGT".index(found[2]) + 1))


def http_url(value: str, _name: str) -> str | None:
    """Validate a setting's HTTP or HTTPS URL. Return the URL, `none` for "" or `none`, or None if it is invalid."""
    if (url := value.strip()).lower() in ("", "none"):
        return "none"
    try:
        parts = urlsplit(url)
        has_host = bool(parts.hostname) and parts.port != 0
    except ValueError:
        return None
    return url if has_host and parts.scheme in ("http", "https") and re.fullmatch("[!-~]+", url) else None


def masked_url(value: str) -> str:
    """Mask a URL's credentials and path, since anyone who knows them could post to it."""
    parts = urlsplit(value)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}/***" if parts.netloc else value
