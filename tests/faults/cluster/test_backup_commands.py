"""Archive statements work over PostgreSQL's protocol on a replica, before and after a failover."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

import psycopg

from tests.proxy.certificates import make_certificate

from .processes import Cluster, NodeConfig, node


def test_any_node_configures_verifies_and_restores_the_archive(tmp_path: Path) -> None:
    certificate, key = map(str, make_certificate(tmp_path))
    archive = str(tmp_path / "archive")

    def program(place: NodeConfig) -> list[str]:
        tls = ["--node-tls-certificate", certificate, "--node-tls-key", key, "--node-tls-ca", certificate]
        return [*node(place), "--allow-files", *tls]

    with Cluster(tmp_path, program=program, failure_timeout="30s") as cluster:
        primary = cluster.primary()
        replica, successor = (one for one in cluster.nodes.values() if one is not primary)
        assert replica.ask("SELECT purpose FROM duckraft.certificates") == [("node",), ("node authority",)]
        host, port = replica.place.postgres.split(":")
        with psycopg.connect(host=host, port=port, user="ada", dbname="duckraft", autocommit=True) as client:
            notices: list[str | None] = []
            client.add_notice_handler(lambda notice: notices.append(notice.message_primary))
            client.execute(f"SET GLOBAL archive = '{archive}'")
            assert client.execute("SELECT current_setting('archive')").fetchall() == [(archive,)]
            assert client.execute("SHOW archive_retention").fetchall() == [("7d",)]
            assert client.execute("SHOW ARCHIVE").fetchall()[0][:2] == (archive, "sending")
            client.execute("CREATE TABLE p (k int PRIMARY KEY)")
            client.execute(
                "CREATE TABLE t (id serial PRIMARY KEY, v varchar(9), j jsonb, p int REFERENCES p)"
            )
            client.execute("INSERT INTO t (v, j) VALUES ('one', '{\"a\": 1}'), ('two', NULL)")
            typed = (
                "SELECT atttypid, atttypmod FROM pg_attribute WHERE attrelid = 't'::regclass ORDER BY attnum"
            )
            before = [client.execute(sql).fetchall() for sql in ("SELECT * FROM t ORDER BY id", typed)]
            moment = datetime.now(UTC)
            client.execute("DROP TABLE t")
            client.execute("DROP TABLE p")
            primary.ask(f"FAILOVER TO {successor.name}")

            assert client.execute("SHOW COMMITS OF t").fetchall()[-1][3] == "DROP TABLE t"
            assert client.execute(f"RESTORE TABLE t AS OF '{moment}'").fetchall()[0][:2] == ("t", 2)
            assert [str(notice).split(":")[0] for notice in notices] == ["a foreign key was not restored"]
            assert [
                client.execute(sql).fetchall() for sql in ("SELECT * FROM t ORDER BY id", typed)
            ] == before
            assert client.execute("INSERT INTO t (v) VALUES ('new') RETURNING id > 2").fetchall() == [(True,)]
            assert client.execute("VERIFY BACKUP").fetchall()[0][1] == "same"
            ((made, *_),) = client.execute("BACKUP").fetchall()
            assert client.execute("SHOW BACKUPS").fetchall()[-1][0] == made
        assert {row[1] for row in replica.ask("CHECK REPLICAS")} == {"same"}
        assert cluster.bugs() == []
