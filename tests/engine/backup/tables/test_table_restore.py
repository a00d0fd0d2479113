"""RESTORE TABLE restores a table atomically, and gives no user additional privileges."""

from __future__ import annotations

import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime
from itertools import count, takewhile
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from duckraft.engine.backup.tables import table_restore
from duckraft.engine.database import Database
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.types import Row
from tests.engine.backup.command_support import Archived, archived_in, error_of, now

_DEFINED = "SELECT kind, sql FROM duckraft.definitions WHERE kind <> 'sequence' ORDER BY ALL"
_CONSTRAINTS = (
    "SELECT constraint_name, constraint_type FROM information_schema.table_constraints ORDER BY ALL"
)


@pytest.fixture
def db(tmp_path: Path) -> Iterator[Archived]:
    with archived_in(tmp_path) as made:
        yield made
        assert list(made.database.gateway.scratch.path.glob("restore-*")) == []


def names(db: Archived) -> list[Row]:
    return sorted(db.database.catalog.objects())


@pytest.mark.slow
def test_a_dropped_table_is_restored_with_its_full_definition(db: Archived, tmp_path: Path) -> None:
    db.run(
        "CREATE TABLE parents (p INTEGER PRIMARY KEY) REFERENCE",
        "INSERT INTO parents VALUES (1), (2)",
        "CREATE TABLE seen (k BIGINT)",
        'CREATE SCHEMA "The shop"',
        "CREATE TYPE mood AS ENUM ('sad', 'glad')",
        """CREATE TABLE "The shop"."My t" (
            k BIGINT, mail VARCHAR COLLATE nocase NOT NULL DEFAULT 'none', m mood,
            n INTEGER CONSTRAINT positive CHECK (n > 0), twice INTEGER GENERATED ALWAYS AS (n * 2),
            p INTEGER CONSTRAINT to_parent REFERENCES main.parents ON DELETE CASCADE, up BIGINT, code INTEGER,
            CHECK (n < 100), CONSTRAINT the_key PRIMARY KEY (k), CONSTRAINT one_mail UNIQUE (mail),
            UNIQUE (code) DEFERRABLE INITIALLY DEFERRED, FOREIGN KEY (up) REFERENCES "My t" (k)
        ) SHARD BY RANGE (k) (VALUES LESS THAN (2), MAXVALUE)""",
        'CREATE INDEX by_n ON "The shop"."My t" (n)',
        'CREATE UNIQUE INDEX one_glad ON "The shop"."My t" (p) WHERE m = \'glad\'',
        """COMMENT ON TABLE "The shop"."My t" IS 'it''s mine'""",
        """COMMENT ON COLUMN "The shop"."My t".n IS 'a number'""",
        """COMMENT ON INDEX "The shop".by_n IS 'an index'""",
        """INSERT INTO "The shop"."My t" VALUES (1, 'a', 'glad', 5, 1, 2, 7), (2, 'b', NULL, 6, 2, 1, 8)""",
        'CREATE TRIGGER noted AFTER INSERT ON "The shop"."My t" FOR EACH STATEMENT INSERT INTO main.seen VALUES (1)',
    )
    asked = (_DEFINED, _CONSTRAINTS, 'FROM "The shop"."My t" ORDER BY k', "FROM seen")
    before, moment = [db.run(sql) for sql in asked], now()
    db.run('DROP SCHEMA "The shop" CASCADE')
    ((name, rows, _),) = db.run(f'RESTORE TABLE "the shop"."my T" AS OF {moment}')
    assert (name, rows, db.told()) == ("The shop.My t", 2, [])
    for sql, expected in zip(asked, before, strict=True):
        assert db.run(sql) == expected
    assert db.database.backups.verify().result == "same"


@pytest.mark.slow
@pytest.mark.parametrize(
    "kinds", ["*", "int, hugeint, double, varchar, blob, timestamp_tz, small_enum, uuid"]
)
def test_values_of_all_types_are_restored(db: Archived, kinds: str) -> None:
    db.run(f"CREATE TABLE t AS SELECT row_number() OVER () AS k, {kinds} FROM test_all_types()")
    db.run("RESTORE TABLE t AS OF 'now' AS u")
    assert db.run("DESCRIBE u") == db.run("DESCRIBE t")
    texts = "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM {} ORDER BY k"
    assert db.run(texts.format("u")) == db.run(texts.format("t")) != []


@pytest.mark.slow
def test_a_table_dropped_under_load_is_restored_to_its_last_state(db: Archived) -> None:
    db.run("CREATE TABLE t (k BIGINT PRIMARY KEY)", "CREATE TABLE other (k BIGINT PRIMARY KEY)")
    acknowledged: dict[str, list[int]] = {"t": [], "other": []}
    has_many, ends = threading.Event(), threading.Event()

    def write(table: str) -> None:
        with db.database.session() as session, suppress(ProgrammingError):
            for k in takewhile(lambda _: not ends.is_set(), count()):
                session.execute(f"INSERT INTO {table} VALUES (?)", [k])
                acknowledged[table].append(k)
                if table == "t" and k == 50:
                    has_many.set()

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, table) for table in acknowledged]
        try:
            assert has_many.wait(60)
            db.run("DROP TABLE t")
            writers[0].result(60)
            (drop,) = [one for one in db.database.backups.commits("t") if one.did == "DROP TABLE t"]
            db.database.backups.restore_table("t", drop)
        finally:
            ends.set()
        writers[1].result()
    for table, keys in acknowledged.items():
        assert db.run(f"FROM {table} ORDER BY k") == [(k,) for k in keys]


@pytest.mark.slow
def test_sequences_do_not_reuse_values(db: Archived) -> None:
    db.run(
        "CREATE SEQUENCE shared",
        "CREATE SEQUENCE down INCREMENT BY -2",
        "CREATE SEQUENCE t_id_seq",
        "CREATE TABLE t (id INTEGER DEFAULT nextval('t_id_seq'), s INTEGER DEFAULT nextval('shared'),"
        " d BIGINT DEFAULT nextval('down'), v INTEGER)",
        "ALTER SEQUENCE t_id_seq OWNED BY t GENERATED BY DEFAULT",
        "INSERT INTO t (v) VALUES (1)",
    )
    moment = now()
    db.run("INSERT INTO t (v) FROM range(3000)", f"RESTORE TABLE t AS OF {moment} AS copy")
    assert db.run("INSERT INTO copy (v) VALUES (0) RETURNING id > 3001, s") == [(True, 3002)]
    assert db.run("INSERT INTO t (v) VALUES (0) RETURNING id, s") == [(3002, 3003)]
    db.run("DROP TABLE t", "DROP TABLE copy", "DROP SEQUENCE down", "ALTER SEQUENCE shared RESTART")
    db.run(f"RESTORE TABLE t AS OF {moment}")
    assert db.told() == ['sequence "shared" was restarted, so the table uses "t_shared" instead']
    assert db.run("INSERT INTO t (v) VALUES (2) RETURNING id > 3002, s > 3003, d < -6005") == [(True,) * 3]
    assert db.run("SELECT nextval('shared')") == [(1,)]
    assert db.database.catalog.sequence("main", "t_id_seq").identity == "BY DEFAULT"


@pytest.mark.slow
def test_unrestorable_parts_are_reported_without_leaking_values(db: Archived) -> None:
    db.run(
        "CREATE TABLE gone (k INTEGER PRIMARY KEY)",
        "CREATE TABLE emptied (k INTEGER PRIMARY KEY)",
        "CREATE TABLE t (k INTEGER PRIMARY KEY, g INTEGER REFERENCES gone, e INTEGER REFERENCES emptied)",
        "CREATE TABLE child (t INTEGER REFERENCES t)",
        "CREATE INDEX t_g ON t (g)",
        "INSERT INTO emptied VALUES (4711)",
        "INSERT INTO t VALUES (1, NULL, 4711)",
    )
    moment = now()
    db.run(f"RESTORE TABLE t AS OF {moment} AS copy")
    assert db.told() == ["a foreign key was not restored: the table has a different name"] * 2
    assert db.run("SELECT index_name FROM duckdb_indexes() ORDER BY 1") == [("copy_g",), ("t_g",)]
    db.run("DROP TABLE t CASCADE", "DROP TABLE gone", "DELETE FROM emptied")
    notices = db.database.backups.restore_table("t", moment.strip("'")).notices
    assert [notice.hint.split("REFERENCES ")[1] for notice in notices] == [
        '"t"("k")',
        '"gone"("k")',
        '"emptied"("k")',
    ]
    assert "4711" not in repr(notices)
    assert db.run("FROM t") == [(1, None, 4711)]


@pytest.mark.slow
def test_the_built_in_role_restores_for_others_and_gains_nothing(db: Archived) -> None:
    db.run(
        *(f"CREATE USER {name}" for name in ("owner", "reader", "again")),
        "CREATE USER keeper IN ROLE duckraft_backup",
        "GRANT DEFINE ON SYSTEM TO owner",
    )
    db.user("owner").execute("CREATE TABLE t AS SELECT 'secret' AS v")
    db.run("GRANT SELECT ON t TO reader, keeper, again")
    moment = now()
    db.run("REVOKE SELECT ON t FROM keeper", "ALTER TABLE t RENAME TO u", "DROP TABLE u")
    db.run("DROP USER again", "CREATE USER again", "ALTER USER reader RENAME TO renamed")
    db.run("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO keeper")
    keeper = db.user("keeper")
    for sql in ("BACKUP", "SHOW BACKUPS", "SHOW ARCHIVE", "SHOW COMMITS", f"RESTORE TABLE t AS OF {moment}"):
        assert "secret" not in repr(keeper.execute(sql).fetchall())
    assert [notice.message for notice in keeper.take_notices()] == [
        "privileges lost since then were not restored for again, keeper"
    ]
    for sql in ("FROM t", "DELETE FROM t", "DROP TABLE t", "CREATE TABLE x (k INTEGER)", "SHOW SESSIONS"):
        assert error_of(keeper, sql).sqlstate == "42501", sql
    assert error_of(db.user("again"), "FROM t").sqlstate == "42501"
    assert db.user("renamed").execute("FROM t").fetchall() == [("secret",)]
    db.user("owner").execute("DROP TABLE t")


@pytest.mark.slow
def test_the_built_in_role_gets_no_rows_by_a_view_or_by_a_name(db: Archived) -> None:
    db.run("CREATE USER keeper IN ROLE duckraft_backup", "CREATE TABLE t AS SELECT 'secret' AS v")
    moment = now()
    db.run("DROP TABLE t", "CREATE TABLE t (v VARCHAR)", "CREATE VIEW lent AS FROM t")
    db.run("GRANT SELECT ON lent TO keeper", "DROP TABLE t")
    keeper = db.user("keeper")
    for name, sqlstate in (("", "42P07"), ("AS pg_class", "42501"), ('AS "data.csv"', "42501")):
        assert error_of(keeper, f"RESTORE TABLE t AS OF {moment} {name}").sqlstate == sqlstate
    assert keeper.execute(f"RESTORE TABLE t AS OF {moment} AS t_before2").fetchall()[0][:2] == (
        "t_before2",
        1,
    )


@pytest.mark.slow
def test_a_restore_to_before_an_alter_commits_has_the_old_table(db: Archived) -> None:
    db.run("CREATE TABLE t (k INTEGER PRIMARY KEY, v VARCHAR)", "INSERT INTO t VALUES (1, 'kept')")
    ((position, *_),) = db.run("ALTER TABLE t DROP COLUMN v", "SHOW COMMITS OF t LIMIT 1")
    assert db.run(f"RESTORE TABLE t BEFORE POSITION {position} AS u", "FROM u") == [(1, "kept")]
    assert db.run(f"RESTORE TABLE t BEFORE POSITION {position + 1} AS w", "FROM w") == [(1,)]


@pytest.mark.slow
def test_a_trigger_whose_owner_is_gone_does_not_become_a_superusers(db: Archived) -> None:
    db.run("CREATE USER ada", "GRANT DEFINE ON SYSTEM TO ada")
    db.run("CREATE TABLE seen (k INTEGER)", "GRANT INSERT ON seen TO ada")
    with db.user("ada") as ada:
        ada.execute("CREATE TABLE t (k INTEGER)")
        ada.execute("CREATE TRIGGER again AFTER DELETE ON t FOR EACH STATEMENT INSERT INTO seen VALUES (1)")
    moment, owners = now(), db.database.catalog.access.owners
    db.run("DROP TABLE t", f"RESTORE TABLE t AS OF {moment}")
    assert db.database.catalog.access.owners == owners
    db.run("DROP TABLE t", "DROP USER ada", f"RESTORE TABLE t AS OF {moment}")
    assert db.told() == [
        'the table is owned by the superusers because "ada" no longer owns it',
        'the trigger "again" was not restored: its owner no longer exists',
    ]


@pytest.mark.slow
def test_a_rejected_or_cancelled_restore_leaves_nothing(
    db: Archived, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.run(
        "CREATE MACRO small(x) AS x < 5000",
        "CREATE SCHEMA s",
        "CREATE TABLE s.checked (k INTEGER CHECK (small(k)))",
        "INSERT INTO s.checked (k) VALUES (4711)",
        "CREATE TABLE t AS SELECT 1 AS k",
    )
    moment = now()
    db.run("DROP SCHEMA s CASCADE", "CREATE OR REPLACE MACRO small(x) AS x < 5")
    db.run("CREATE TABLE gone (k INTEGER)", "CREATE VIEW lent AS FROM gone", "DROP TABLE gone")
    before = names(db)
    for sql, sqlstate in (
        ("t AS OF 'now'", "42P07"),
        ("nothing AS OF 'now'", "42P01"),
        ("t AS OF 'soon' AS u", "22007"),
        ("t AS OF '1 day ago' AS u", "22023"),
        ("t AS OF '2999-01-01' AS u", "22023"),
        ("t AS OF 'now' AS gone", "42P07"),
        ("t AS OF 'now' AS nowhere.u", "3F000"),
        ("t AS OF 'now' AS duckraft.u", "42501"),
        (f"s.checked AS OF {moment}", "23514"),
    ):
        error = error_of(db.session, f"RESTORE TABLE {sql}")
        assert error.sqlstate == sqlstate, sql
        assert "4711" not in f"{error.message} {error.detail}"
    finish = table_restore._restore_metadata
    monkeypatch.setattr(
        table_restore, "_restore_metadata", lambda *given: (finish(*given), db.session.cancel())
    )
    assert error_of(db.session, "RESTORE TABLE t AS OF 'now' AS u").sqlstate == "57014"
    assert names(db) == before


@pytest.mark.slow
def test_names_and_timestamps_are_resolved_in_the_session(db: Archived) -> None:
    db.run("CREATE SCHEMA s", "USE s", "CREATE TABLE t AS SELECT 1 AS k", "SET TimeZone = 'Asia/Tokyo'")
    local = datetime.now(ZoneInfo("Asia/Tokyo")).replace(tzinfo=None)
    db.run("DROP TABLE t")
    assert db.run("SHOW COMMITS OF t")[-1][3] == "DROP TABLE s.t"
    assert db.run(f"RESTORE TABLE t AS OF '{local}' AS u")[0][:2] == ("s.u", 1)


@pytest.mark.slow
def test_an_earlier_timeline_restores_too_and_another_databases_does_not(
    db: Archived, tmp_path: Path
) -> None:
    with Database.open(tmp_path / "other") as other:
        other.queries.run("CREATE TABLE theirs AS SELECT 1 AS k")
        other.backups.configure(str(db.location))
        theirs = other.backups.back_up()
        db.run("CREATE TABLE t AS SELECT 1 AS k")
        moment = now()
        other.backups.back_up()
    db.run("DROP TABLE t", "RESET GLOBAL archive", f"SET GLOBAL archive = '{db.location}'", "BACKUP")
    backups = db.database.backups.backups()
    assert len({one.timeline for one in backups} - {theirs.timeline}) == 2
    assert theirs.timeline not in {one.timeline for one in backups}
    assert error_of(db.session, f"RESTORE TABLE theirs AS OF {moment}").sqlstate == "42P01"
    assert db.run(f"RESTORE TABLE t AS OF {moment}", "FROM t") == [(1,)]
    assert db.database.backups.verify(backups[0].backup).result == "restored"


def test_a_crash_before_the_commit_leaves_nothing(
    db: Archived, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.run(
        "CREATE SEQUENCE ids",
        "CREATE TABLE t (k INTEGER DEFAULT nextval('ids'))",
        "ALTER SEQUENCE ids OWNED BY t",
    )
    db.run("INSERT INTO t DEFAULT VALUES")
    before, finish = names(db), table_restore._restore_metadata

    def crash(*given: object) -> None:
        finish(*given)
        shutil.copytree(tmp_path / "data", tmp_path / "crashed", ignore=shutil.ignore_patterns("archive"))

    monkeypatch.setattr(table_restore, "_restore_metadata", crash)
    db.run("RESTORE TABLE t AS OF 'now' AS u")
    assert list(tmp_path.glob("crashed/*/restore-*")) != []
    with Database.open(tmp_path / "crashed") as crashed:
        assert sorted(crashed.catalog.objects()) == before != names(db)
        assert list(tmp_path.glob("crashed/*/restore-*")) == []
