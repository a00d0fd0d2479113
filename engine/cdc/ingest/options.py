"""Sources and HTTP loads have the same options for what a record means, under the same names."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from ...errors import ProgrammingError
from ...types import fold

EPOCH_DIGITS = {"s": 0, "ms": 3, "us": 6, "ns": 9}
"""A second has this many decimals in each unit."""
LOAD_CHOICES = {
    "epoch_unit": tuple(EPOCH_DIGITS),
    "date_order": ("dmy", "mdy", "ymd"),
    "unknown_fields": ("error", "ignore"),
}
LOAD_OPTIONS = ("on_conflict", "version_column", *LOAD_CHOICES)


@dataclass(frozen=True, slots=True)
class LoadOptions:
    """These are the checked options. A text is empty if its option is not set.

    `is_partial` says that a record changes only the fields that it has. A date with the first of its numbers in
    doubt needs a `date_order` if one of the `ambiguous_marks` separates them. `has_json_in_strings` says that the value
    of a JSON column arrives as a string with its text.
    """

    is_partial: bool = False
    version_column: str = ""
    epoch_unit: str = ""
    date_order: str = ""
    ignores_unknown: bool = False
    ambiguous_marks: str = "."
    has_json_in_strings: bool = False


def load_options(given: Mapping[str, str]) -> LoadOptions:
    """Return the meaning of some options, whose `on_conflict` the caller has checked. Raises ProgrammingError."""
    for name, choices in LOAD_CHOICES.items():
        if name in given and given[name].lower() not in choices:
            raise ProgrammingError(f"{name} must be one of: {', '.join(choices)}", sqlstate="22023")
    if given.get("version_column") == "":
        raise ProgrammingError("version_column must be the name of a column", sqlstate="22023")
    return LoadOptions(
        is_partial=given.get("on_conflict") == "update",
        version_column=fold(given.get("version_column", "")),
        epoch_unit=given.get("epoch_unit", "").lower(),
        date_order=given.get("date_order", "").upper(),
        ignores_unknown=given.get("unknown_fields", "").lower() == "ignore",
    )
