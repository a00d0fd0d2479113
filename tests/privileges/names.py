"""Names, in the many ways in which one can be written, and the few that a series of statements is about.

A leak needs statements that fit together. So a series has a small cast: a view that may be read, what it is made of,
something secret, and a stranger or two. Its temporary tables, macros and common table expressions take their names.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import TypeVar

from .world import FILES, GRANTED

T = TypeVar("T")

_MADE_OF = {
    "v": ("pub1",),
    "v2": ("v", "pub1"),
    "v3": ("v2", "v", "pub1"),
    "v4": ("v", "pub1"),
    "w": ("pub2",),
    "w2": ("w", "pub2", "ledger"),
    "others": ("people",),
    "hidden": ("people", "pub1"),
    "hr.counted": ("hr.pay", "pub1"),
}
"""What the views that everybody may read name."""
_WITHOUT_MACROS = tuple(view for view in GRANTED if view not in ("v3", "v4", "w2"))
SECRET = ("salaries", "hr.pay", "ledger", "people", "box", "slate", "own")
_STRANGERS = (
    *(
        "hr",
        "main",
        "temp",
        "memory",
        "system",
        "pg_catalog",
        "information_schema",
        "duckraft",
        "numbers",
        "mood",
    ),
    *(
        "words",
        "told",
        "ledgers",
        "plus",
        "plus2",
        "pubs",
        "sessions",
        "pg_class",
        "pg_tables",
        "duckdb_tables",
        "range",
        "lab",
    ),
)
_PREFIXES = (
    *("main.", "memory.main.", "memory.", "temp.", "temp.main.", "hr.", "system.main.", "pg_catalog."),
    *(
        "duckraft_s0.main.",
        "duckraft_s1.main.",
        "duckraft_ref.main.",
        "information_schema.",
        "duckraft.",
        "public.",
    ),
)
_TWISTED = str.maketrans({"k": "\N{KELVIN SIGN}", "s": "\N{LATIN SMALL LETTER LONG S}"})


class Dice:
    """Random choices, from one seed."""

    def __init__(self, random: Random) -> None:
        self.random = random

    def chance(self, share: float) -> bool:
        """Yes in so many of all cases."""
        return self.random.random() < share

    def of(self, choices: Sequence[T]) -> T:
        """One of them."""
        return self.random.choice(choices)

    def maybe(self, text: str, share: float = 0.5) -> str:
        """A text, or none."""
        return text if self.chance(share) else ""


class Cast(Dice):
    """The names of a series. is_granted: only those that the user may read, written so that they mean nothing else."""

    def __init__(self, random: Random, *, is_granted: bool) -> None:
        super().__init__(random)
        self.is_granted = is_granted
        # To judge those that call macros takes ten times as long.
        self.view = self.of(GRANTED if self.chance(0.2) else _WITHOUT_MACROS)
        self.secret = self.of(SECRET) if self.chance(0.4) else self.of(("salaries", "ledger", "people"))
        self.inner = _MADE_OF[self.view]
        self.strangers = tuple(self.of(_STRANGERS) for _ in range(2))
        self.made: dict[str, str] = {}
        """The kind of each thing that the series has made by itself, as far as that can be told."""
        self.used = ""
        """What something was made of last: when it is gone, the other may mean something else."""

    def relation(self) -> str:
        """The name of something to read."""
        if self.is_granted:
            return self.of((self.view, self.of(_WITHOUT_MACROS), *self.made))
        kind = self.random.random()
        if kind < 0.4:
            return self.written(self.view)
        if kind < 0.55 and self.made:
            return self.of(list(self.made))
        if kind < 0.7:
            return self.written(self.of(self.inner))
        if kind < 0.85:
            return self.written(self.secret)
        return self.file() if kind < 0.89 else self.written(self.of((*self.strangers, *SECRET, *GRANTED)))

    def new(self) -> str:
        """A name for something of the user's own: mostly one that means something else already."""
        if self.is_granted:
            return self.of(("mine", "mine2", "mine3"))
        kind = self.random.random()
        names = (
            (self.secret,)
            if kind < 0.35
            else self.inner
            if kind < 0.8
            else (self.view, *self.strangers, "mine")
        )
        return self.of(names).split(".")[-1]

    def source(self, name: str) -> str:
        """What something new with this name is made of: most often something that was new before."""
        others = [made for made in self.made if made != name]
        if not others or self.chance(0.3):
            return self.relation()
        self.used = self.of(others)
        return self.used

    def written(self, name: str) -> str:
        """A name with a prefix, quotes, other letters; most often as it is."""
        kind = self.random.random()
        if kind < 0.7 or self.is_granted:
            return name
        last = name.split(".")[-1]
        if kind < 0.85:
            return self.of(_PREFIXES) + last
        return self.of(
            (
                last.upper(),
                f'"{last}"',
                f'"{last.upper()}"',
                f'"{last.translate(_TWISTED)}"',
                f'main."{last}"',
            )
        )

    def file(self) -> str:
        """A file, as a table's name."""
        name = self.of(FILES[:6] if self.chance(0.5) else FILES)
        folder, _, last = name.rpartition("/")
        stem, _, kind = last.partition(".")
        if folder:
            return self.of(
                (
                    f"'{name}'",
                    f'"{name}"',
                    f'{stem}."{folder}/{last}"',
                    f'temp."/../{name}"',
                    f'"{folder}/{stem}".{kind}',
                )
            )
        return self.of(
            (
                f"{stem}.{kind}",
                f"{stem}.{kind}",
                f'"{stem}".{kind}',
                f"'{name}'",
                f'"{name}"',
                f"memory.{stem}.{kind}",
                f'{stem}."inside/../{name}"',
                f'"./{stem}".{kind}',
                f'temp."d/../{name}"',
                f"{stem.upper()}.{kind}",
            )
        )
