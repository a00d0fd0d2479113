"""In the tour's tests, a `FakeStage` and a small file of flights replace the cluster and the data set."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from duckraft.engine.database import Database
from duckraft.engine.session import Session

TABLE = (
    "CREATE TABLE flights (carrier VARCHAR, flight INTEGER, scheduled TIMESTAMP, origin VARCHAR, "
    "arr_delay INTEGER, PRIMARY KEY (carrier, flight, scheduled)) SHARD BY HASH (carrier)"
)
TOTALS = "SELECT 'table', count(*), count(arr_delay), coalesce(sum(arr_delay), 0) FROM flights"


def write_flights(folder: Path) -> Path:
    """Write a CSV file with two flights in January and one in October, and return its path."""
    path = folder / "flights.csv"
    path.write_text(
        "month,day,hour,minute,carrier,flight,origin,arr_delay\n"
        "1,1,5,15,UA,1,EWR,11\n1,31,23,59,AA,2,JFK,NA\n10,1,5,0,US,3,LGA,-34\n"
    )
    return path


class FakeStage:
    """This class replaces `TourCluster` with an in-memory database, and only records its `commands`."""

    def __init__(self, folder: Path | None = None, *, keeps: bool = False) -> None:
        self.commands: list[Sequence[str]] = []
        self._database = Database.open(None, shards=2)
        self._sessions: dict[str, Session] = {}

    def command(self, words: Sequence[str]) -> str:
        self.commands.append(words)
        return "3 nodes ready\n"

    def session(self, name: str = "") -> Session:
        if name not in self._sessions:
            self._sessions[name] = self._database.session()
        return self._sessions[name]

    def __enter__(self) -> FakeStage:
        return self

    def __exit__(self, *_: object) -> None:
        self._database.close()
