"""The history keeps the statistics of the last few minutes."""

from __future__ import annotations

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.proxy.http.history import POINTS, History


def run(database: Database, sql: str) -> None:
    with database.session() as session:
        try:
            session.execute(sql).fetchall()
        except Error:
            return


def test_a_point_holds_the_delta_since_the_previous_one() -> None:
    with Database.open(shards=1) as database:
        history = History(database.gateway)
        run(database, "SELECT 1")
        history.note(100.0)
        assert history.points() == ()
        for sql in ("SELECT 1", "SELECT 2", "SELECT 3", "SELECT nothing"):
            run(database, sql)
        history.note(102.0)
        history.note(104.0)
        busy, idle = history.points()
        assert (busy.at, busy.statements_per_s, busy.errors_per_s) == (102.0, 2.0, 0.5)
        assert busy.median_s is not None
        assert busy.p95_s is not None
        assert 0 < busy.median_s <= busy.p95_s < 60
        assert (idle.statements_per_s, idle.median_s, idle.running) == (0.0, None, 0)


def test_the_history_keeps_a_fixed_number_of_points() -> None:
    with Database.open(shards=1) as database:
        history = History(database.gateway)
        for second in range(POINTS + 20):
            history.note(float(second))
        assert len(history.points()) == POINTS
        assert history.points()[-1].at == POINTS + 19
