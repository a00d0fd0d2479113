"""`NamePool` chooses the object names for a series of statements, and spells them in many ways.

A leak needs several statements about the same objects. Each series therefore uses a small pool of names: a readable
view, its dependencies, a secret relation, and one or two unrelated names. Its temporary tables, macros and CTEs shadow
these.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from .world import FILES, GRANTED

_VIEW_DEPENDENCIES = {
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
"""This maps each publicly readable view to the relations that it depends on."""
_WITHOUT_MACROS = tuple(view for view in GRANTED if view not in ("v3", "v4", "w2"))
SECRET = ("salaries", "hr.pay", "ledger", "people", "box", "slate", "own")
_UNRELATED_NAMES = (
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
_UNICODE_LOOKALIKES = str.maketrans({"k": "\N{KELVIN SIGN}", "s": "\N{LATIN SMALL LETTER LONG S}"})


class RandomChoices:
    """This class makes random choices from one seeded generator."""

    def __init__(self, random: Random) -> None:
        self.random = random

    def chance(self, share: float) -> bool:
        """Return True with the probability `share`."""
        return self.random.random() < share

    def of[T](self, choices: Sequence[T]) -> T:
        """Return a random element of `choices`."""
        return self.random.choice(choices)

    def maybe(self, text: str, share: float = 0.5) -> str:
        """Return `text` with the probability `share`, and otherwise an empty string."""
        return text if self.chance(share) else ""


class NamePool(RandomChoices):
    """This is the name pool of one series. `is_granted` limits it to readable objects, spelled unambiguously."""

    def __init__(self, random: Random, *, is_granted: bool) -> None:
        super().__init__(random)
        self.is_granted = is_granted
        # Checking privileges takes ten times as long for views that call macros.
        self.view = self.of(GRANTED if self.chance(0.2) else _WITHOUT_MACROS)
        self.secret = self.of(SECRET) if self.chance(0.4) else self.of(("salaries", "ledger", "people"))
        self.inner = _VIEW_DEPENDENCIES[self.view]
        self.unrelated = tuple(self.of(_UNRELATED_NAMES) for _ in range(2))
        self.made: dict[str, str] = {}
        """This maps each object that the series has presumably created to its kind."""
        self.used = ""
        """This object was last used as another's source. Dropping it may change what the other one refers to."""

    def relation(self) -> str:
        """Return the name of a random relation or file to read."""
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
        return self.file() if kind < 0.89 else self.written(self.of((*self.unrelated, *SECRET, *GRANTED)))

    def new(self) -> str:
        """Return a name for a new object of the user, usually one that shadows an existing object."""
        if self.is_granted:
            return self.of(("mine", "mine2", "mine3"))
        kind = self.random.random()
        names = (
            (self.secret,)
            if kind < 0.35
            else self.inner
            if kind < 0.8
            else (self.view, *self.unrelated, "mine")
        )
        return self.of(names).split(".")[-1]

    def source(self, name: str) -> str:
        """Return a relation for the new object `name` to select from, usually one that the series created earlier."""
        others = [made for made in self.made if made != name]
        if not others or self.chance(0.3):
            return self.relation()
        self.used = self.of(others)
        return self.used

    def written(self, name: str) -> str:
        """Return a name, usually unchanged, but sometimes qualified, quoted, uppercased or with Unicode lookalikes."""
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
                f'"{last.translate(_UNICODE_LOOKALIKES)}"',
                f'main."{last}"',
            )
        )

    def file(self) -> str:
        """Return the path of a random test file, spelled as a table name."""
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
