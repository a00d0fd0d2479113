"""An `alembic init` project generates its migrations from an application's tables."""

from __future__ import annotations

import sys
from functools import partial

from tests.clients.programs import package

from .place import Place, Steps

_FIRST = """
import sqlalchemy as sa

metadata = sa.MetaData()
team = sa.Table(
    "team",
    metadata,
    sa.Column("id", sa.Integer, sa.Identity(start=10), primary_key=True),
    sa.Column("name", sa.String(40), nullable=False, unique=True),
)
player = sa.Table(
    "player",
    metadata,
    sa.Column("id", sa.Integer, primary_key=True),
    sa.Column("team_id", sa.ForeignKey("team.id", ondelete="CASCADE"), index=True),
    sa.Column("nick", sa.String(20)),
    sa.Column("joined", sa.DateTime, server_default=sa.func.now()),
)
"""

_MORE = """
team.append_column(sa.Column("active", sa.Boolean, nullable=False, server_default=sa.true()))
team.append_column(sa.Column("captain_id", sa.ForeignKey("player.id", name="captain", use_alter=True)))
player.append_constraint(sa.UniqueConstraint("team_id", "nick", name="one_nick"))
sa.Table("game", metadata, sa.Column("id", sa.Uuid, primary_key=True), sa.Column("host", sa.ForeignKey("team.id")))
"""

_FAILING = """
    op.create_table("half", sa.Column("id", sa.Integer, primary_key=True))
    op.execute("INSERT INTO half DEFAULT VALUES")
    op.drop_column("player", "joined")
    op.execute("UPDATE team SET name = 'changed'")
    op.add_column("team", sa.Column("city", sa.Text, nullable=False))
"""


def run(place: Place) -> Steps:
    """Run two migrations, a failing one, and a downgrade."""
    package("alembic")
    alembic = partial(place.run, sys.executable, "-m", "alembic")
    alembic("init", "migrations")
    _replace(place, "alembic.ini", "driver://user:pass@localhost/dbname", place.url.replace("%", "%%"))
    _replace(
        place, "migrations/env.py", "target_metadata = None", "from tables import metadata as target_metadata"
    )
    place.write({"tables.py": _FIRST})
    alembic("revision", "--autogenerate", "--rev-id", "first")
    yield "autogenerate"
    alembic("upgrade", "head")
    assert place.rows("INSERT INTO team (name) VALUES ('red') RETURNING id") == [(10,)]
    place.rows("INSERT INTO player (team_id, nick) VALUES (10, 'ada')")
    yield "upgrade"
    place.write({"tables.py": _FIRST.replace("String(20)", "String(30), nullable=False") + _MORE})
    assert "Detected removed" not in alembic("revision", "--autogenerate", "--rev-id", "second")
    alembic("upgrade", "head")
    assert "No new upgrade operations detected" in alembic("check")
    yield "a change"
    alembic("revision", "--rev-id", "failing")
    _replace(place, "migrations/versions/failing_.py", "    pass\n", _FAILING)
    assert "NotNullViolation" in alembic("upgrade", "head", fails=True)
    assert place.rows("SELECT relname FROM pg_class WHERE relname LIKE 'half%'") == []
    assert place.rows("SELECT name, active FROM team") == [("red", True)]
    assert place.rows("SELECT count(joined) FROM player") == [(1,)]
    assert place.rows("SELECT version_num FROM alembic_version") == [("second",)]
    yield "a failing one"
    alembic("downgrade", "base")
    assert place.tables() == ["alembic_version"]
    yield "downgrade"


def _replace(place: Place, name: str, old: str, new: str) -> None:
    path = place.folder / name
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new, 1))
