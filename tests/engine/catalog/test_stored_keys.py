"""Objects whose names differ only in the case of a letter such as Ö keep their own privileges."""

import json

from duckraft.engine.catalog.store import FORMAT_WITH_CASE_VARIANTS
from duckraft.engine.catalog.stored_keys import table_key
from duckraft.engine.database import Database
from duckraft.engine.gateway.schema.table_format import track_formats
from tests.engine.gateway.support import error_of, rows


def test_case_variants_stay_apart_after_reopening(tmp_path):
    with Database.open(tmp_path, shards=1) as database, database.session() as session:
        session.execute('CREATE TABLE "É" AS SELECT 1 AS "Ö", 2 AS "ö"')
        session.execute("CREATE ROLE reader")
        session.execute('GRANT SELECT ("ö") ON "É" TO reader')
        assert error_of(session, 'CREATE TABLE "é" (id INT)').sqlstate == "0A000"
    assert json.loads((tmp_path / "catalog.json").read_text())["format"] == FORMAT_WITH_CASE_VARIANTS
    with Database.open(tmp_path) as database, database.session() as session:
        session.execute("SET ROLE reader")
        assert rows(session, 'SELECT "ö" FROM "É"') == [(2,)]
        assert error_of(session, 'SELECT "Ö" FROM "É"').sqlstate == "42501"


def test_a_node_of_an_earlier_release_is_understood_and_gets_no_case_variants(database, session):
    track_formats(database.gateway, lambda: {"n2": 15})
    session.execute('CREATE TABLE "é" ("Ö" INT)')
    session.execute('ALTER TABLE "é" RENAME TO "É"')
    assert table_key(database.catalog, "main", "é") == ("main", "É")
    assert error_of(session, 'ALTER TABLE "É" ADD "ö" INT').sqlstate == "55000"
    assert len(session.execute('FROM "É"').columns) == 1
