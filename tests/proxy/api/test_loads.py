"""A load is atomic, names its bad line, and takes effect once under an idempotency key."""

import gzip
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from io import BytesIO

import pyarrow as pa
import pyarrow.parquet
import pytest

from duckraft.engine import crashpoints
from duckraft.engine.errors import OperationalError
from duckraft.proxy.api.loads import Load
from duckraft.proxy.api.messages import ARROW, CSV, NDJSON, PARQUET

from .client import Api

pytestmark = pytest.mark.sql("embedded", "distributed")


@pytest.fixture(autouse=True)
def _table(session):
    session.execute(
        "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(3) DEFAULT 'd', n INT CHECK (n > 0)) SHARD BY HASH (id)"
    )


def arrow(columns, **options):
    table, sink = pa.table(columns), BytesIO()
    with pa.ipc.new_stream(sink, table.schema, options=pa.ipc.IpcWriteOptions(**options)) as writer:
        writer.write_table(table)
    return sink.getvalue()


def parquet(columns):
    pyarrow.parquet.write_table(pa.table(columns), sink := BytesIO(), compression="zstd")
    return sink.getvalue()


@pytest.mark.slow
def test_every_format_and_compression_loads(api):
    answers = [
        api.post("tables/t", '\ufeff{"id": 1}\r\n\n{"ID": 2, "v": null}'),
        api.post("tables/main.t", iter([gzip.compress(b'{"id": 3}')]), content_encoding="gzip"),
        api.post("tables/t", pa.compress(b'{"id": 4}', "zstd", asbytes=True), content_encoding="zstd"),
        api.post("tables/t?delimiter=;", '\ufeffV;id\r\n"a\nb";5\r\n\r\n"";6\r\n', CSV),
        api.post("tables/t", arrow({"id": [7]}), ARROW),
        api.post(
            "tables/t", parquet({"id": [8], "v": pa.array(["p"]).dictionary_encode(), "n": [None]}), PARQUET
        ),
        api.post("tables/t", ""),
    ]
    assert [answer.body for answer in answers] == [{"count": count} for count in (2, 1, 1, 2, 1, 1, 0)]
    assert api.rows("SELECT list(v ORDER BY id) FROM t") == [[["d", None, "d", "d", "a\nb", "", "d", "p"]]]


def test_a_bad_record_is_named_and_nothing_is_loaded(api):
    api.rows("INSERT INTO t (id) VALUES (0)")
    for line, error in {
        "{": (400, "22P02"),
        '{"id": 2, "w": 1}': (400, "42703"),
        '{"id": 99999999999}': (400, "22003"),
        '{"id": 2, "v": "long"}': (400, "22001"),
        '{"n": 1}': (400, "23502"),
        '{"id": 2, "n": 0}': (400, "23514"),
        '{"id": 0}': (409, "23505"),
        '{"id": 1}': (409, "23505"),
    }.items():
        assert api.post("tables/t", f'{{"id": 1}}\n\n{line}').error == (*error, 3)
    assert api.post("tables/t", 'id,v\n1,"\n"\n2\n', CSV).error == (400, "22P04", 4)
    assert api.post("tables/t", "1,a\n", CSV).error == (400, "42703", 1)
    assert api.post("tables/t", arrow({"id": [1, 1 << 40]}), ARROW).error == (400, "22P02", 2)
    assert api.post("tables/t", gzip.compress(b'{"id": 1}')[:-4], content_encoding="gzip").error == (
        400,
        "22P03",
    )
    assert api.rows("SELECT id FROM t") == [[0]]


@pytest.mark.parametrize(
    ("action", "row"), [("ignore", ["old", 1]), ("replace", ["d", 3]), ("update", ["old", 3])]
)
def test_on_conflict_decides_what_becomes_of_an_existing_row(api, action, row):
    api.rows("INSERT INTO t VALUES (1, 'old', 1)")
    assert (
        api.post(
            f"tables/t?on_conflict={action}", '{"id": 1, "n": 2}\n{"id": "01", "n": 3}\n{"id": 2, "n": null}'
        ).status
        == 200
    )
    assert api.rows("SELECT v, n FROM t ORDER BY id") == [row, ["d", None]]


def test_a_body_with_data_after_its_end_is_refused(api):
    for body, media_type in (
        (arrow({"id": [1]}) + arrow({"id": [2]}), ARROW),
        (arrow({"id": [1]}, compression="zstd") * 2, ARROW),
        (parquet({"id": [1]}) + parquet({"id": [2]}), PARQUET),
    ):
        assert api.post("tables/t", body, media_type).error == (400, "22P03")
    assert api.rows("FROM t") == []


def test_unknown_fields_are_ignored_on_request(api):
    for body, media_type in (
        ('{"id": 1, "w": 1}', NDJSON),
        ("w,id\n1,2", CSV),
        (arrow({"id": [3], "w": [1]}), ARROW),
    ):
        assert api.post("tables/t", body, media_type).error[:2] == (400, "42703")
        assert api.post("tables/t?unknown_fields=ignore", body, media_type).body == {"count": 1}
    assert api.post("tables/t?unknown_fields=ignore", '{"w": 1}').error == (400, "22P04", 1)
    assert api.rows("SELECT id FROM t ORDER BY id") == [[1], [2], [3]]


def test_concurrent_repetitions_of_a_request_take_effect_once(api):
    def send(_):
        with closing(Api(api.host, api.port)) as client:
            return client.post("tables/t", '{"id": 1, "n": 1}', idempotency_key="k")

    assert api.post("tables/t", '{"id": 1, "n": 0}', idempotency_key="k").status == 400
    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(send, range(4)))
    assert [answer.body for answer in answers] == [{"count": 1}] * 4
    assert sum("Idempotent-Replayed" in answer.headers for answer in answers) == 3
    assert api.post("tables/t", '{"id": 2}', idempotency_key="k").error == (409, "23505")
    api.rows(*["UPDATE t SET n = n + 1"] * 2, idempotency_key="other")
    assert api.rows("SELECT id, n FROM t") == [[1, 2]]


def test_a_request_whose_answer_is_lost_takes_effect_once(api, monkeypatch):
    def fail(point):
        if point == "request-committed":
            raise OperationalError("lost", sqlstate="40003", outcome_known=False)

    monkeypatch.setattr(crashpoints, "reach", fail)
    assert api.post("tables/t", '{"id": 1}', idempotency_key="lost").error == (503, "40003")
    assert api.post("tables/t", '{"id": 1}', idempotency_key="lost").body == {"count": 1}
    assert api.rows("SELECT id FROM t") == [[1]]


@pytest.mark.slow
def test_the_limit_holds_for_decoded_bodies(api):
    ten_gigabytes = pa.DictionaryArray.from_arrays([0] * 20_000, ["x" * 500_000])
    answers = [
        api.post("tables/t", b"\n" * (2 << 20)),
        api.post("tables/t", iter([b"\n" * (2 << 20)])),
        api.post("tables/t", gzip.compress(b"\n" * (2 << 20)), content_encoding="gzip"),
        api.post("tables/t", arrow({"id": [0] * 200_000}, compression="zstd"), ARROW),
        api.post("tables/t", arrow({"v": ten_gigabytes}), ARROW),
        api.post("tables/t", parquet({"id": [0] * 200_000}), PARQUET),
    ]
    assert [answer.error for answer in answers] == [(413, "54000")] * len(answers)
    assert api.post("tables/t", b"PAR1", PARQUET).error == (400, "22P03")


@pytest.fixture
def alter_before(session, monkeypatch):
    """Return a function that has a table `u` altered when a load first reaches one of its methods."""
    session.execute("CREATE TABLE u (id INT PRIMARY KEY, v INT, old INT) SHARD BY HASH (id)")

    def arrange(method, change):
        def altering(load, *arguments):
            monkeypatch.setattr(Load, method, original)
            session.execute(f"ALTER TABLE u {change}")
            return original(load, *arguments)

        original = getattr(Load, method)
        monkeypatch.setattr(Load, method, altering)

    return arrange


@pytest.mark.slow_except(3)
@pytest.mark.parametrize("method", ["run", "_write"])
@pytest.mark.parametrize(
    ("change", "action", "body", "media_type", "row"),
    [
        ("DROP old", "replace", '{"id": 1, "v": 2}', NDJSON, [1, 2]),
        ("RENAME old TO new", "replace", parquet({"id": [1], "v": [2]}), PARQUET, [1, 2, None]),
        ("RENAME id TO k", "update", "k,v\n1,2", CSV, [1, 2, None]),
        ("ADD new INT", "ignore", arrow({"id": [1], "new": [2]}), ARROW, [1, None, None, 2]),
        ("ALTER v TYPE TEXT", "error", "id,v\n1,x", CSV, [1, "x", None]),
    ],
    ids=["drop", "rename", "rename key", "add", "type"],
)
def test_a_load_follows_concurrent_ddl(api, alter_before, method, change, action, body, media_type, row):
    alter_before(method, change)
    answer = api.post(f"tables/u?on_conflict={action}", body, media_type, idempotency_key="once")
    assert answer.body == {"count": 1}
    assert api.rows("FROM u") == [row]


def test_a_record_that_names_a_column_dropped_meanwhile_is_reported(api, alter_before):
    alter_before("_write", "DROP old")
    error = api.post("tables/u", '{"id": 1}\n{"id": 2, "old": 3}').body["error"]
    assert (error["sqlstate"], error["line"]) == ("42703", 2)
