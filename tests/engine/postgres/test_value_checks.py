"""A column declared by a PostgreSQL client stores a value losslessly, or raises an error that names the column."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from decimal import Decimal

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import DataError, Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.classify import StatementKind, classify
from duckraft.engine.postgres.value_checks import ValueCheckCache, fit_numeric_casts, value_checks_for
from duckraft.engine.session import Session
from duckraft.proxy.postgres.state import ClientState

pytestmark = pytest.mark.sql("embedded", "distributed")


def _fill(session: Session) -> None:
    session.execute(
        "CREATE TABLE rates (id INTEGER PRIMARY KEY, pair VARCHAR(6), rate postgresql.numeric, n INTEGER)"
    )
    session.execute("CREATE TABLE wide (id INTEGER, rate DECIMAL(38,20), pair VARCHAR)")
    session.execute("INSERT INTO rates VALUES (1, 'eurusd', 1.08347, 2)")
    session.execute("INSERT INTO wide VALUES (1, 0.5, 'eurusd'), (2, 0.00000000000000000001, 'toolong')")


@pytest.fixture
def database(database_with: Callable[..., Database]) -> Database:
    return database_with(_fill)


@pytest.fixture
def session(database: Database) -> Iterator[Session]:
    with database.session(Client("ada", "postgres")) as session:
        yield session


def run(session: Session, sql: str, *values: object) -> None:
    """Run a statement as the server does."""
    found = value_checks_for(session, sql, classify(sql).kind)
    if found is None:
        session.execute(sql, values or None)
        return
    if not found.fits(values):
        found = value_checks_for(session, sql, classify(sql).kind, guards_all=True)
    try:
        session.execute(fit_numeric_casts(found.text, values), values or None)
    except Error as error:
        raise found.client_error(error) from None


FITS = [
    ("INSERT INTO rates VALUES (2, 'btc', 0.00001234, 1)", ()),
    ("INSERT INTO rates (rate, id) VALUES (-0.1234567890, 2), (DEFAULT, 3), (NULL, 4)", ()),
    ("INSERT INTO rates VALUES (2, $1, $2, 1)", ("a     b"[:6] + "   ", Decimal("0.00001234"))),
    ("INSERT INTO rates SELECT id + 1, pair, rate, 1 FROM wide WHERE id = 1", ()),
    ("INSERT INTO rates VALUES (2, lower('BTC'), round(0.123456789012, 2), 1)", ()),
    ("INSERT INTO rates VALUES (1, 'x', 1, 1) ON CONFLICT (id) DO UPDATE SET rate = rates.rate + 1", ()),
    ("UPDATE rates SET rate = rate * 1.5, pair = 'b' || 'tc'", ()),
    ("UPDATE rates SET rate = coalesce(rate, 0) + $1 - n", (Decimal("0.5"),)),
    ("UPDATE rates SET rate = rate / 3", ()),
    ("UPDATE rates SET (pair, rate) = ('btc', 2)", ()),
    ("UPDATE rates SET rate = wide.rate FROM wide WHERE wide.id = rates.id", ()),
]


@pytest.mark.parametrize(("sql", "values"), FITS)
def test_a_value_that_fits_is_stored(session: Session, sql: str, values: tuple[object, ...]) -> None:
    before = session.execute("SELECT * FROM rates").fetchall()
    run(session, sql, *values)
    assert session.execute("SELECT * FROM rates").fetchall() != before


LOSES = [
    ("INSERT INTO rates VALUES (2, 'btc', 0.12345678901, 1)", (), "22003"),
    ("INSERT INTO rates (rate, id) VALUES (1, 2), ('1e-12', 3)", (), "22003"),
    ("INSERT INTO rates VALUES (2, 'btc', 1234567890123456789012345678901234567890, 1)", (), "22003"),
    ("INSERT INTO rates VALUES (2, 'btc', 'NaN', 1)", (), "22003"),
    ("INSERT INTO rates VALUES (2, 'btc', $1, 1)", (Decimal("0.12345678901"),), "22003"),
    ("INSERT INTO rates VALUES (2, 'btc', $1::DECIMAL(38,10), 1)", (Decimal("0.12345678901"),), "22003"),
    ("INSERT INTO rates SELECT id, 'btc', rate, 1 FROM wide WHERE id = 2", (), "22003"),
    ("INSERT INTO rates SELECT 2, 'btc', 0.000000000001::DOUBLE, 1", (), "22003"),
    ("WITH w AS (FROM wide) INSERT INTO rates (id, rate) SELECT id, rate FROM w WHERE id = 2", (), "22003"),
    (
        "INSERT INTO rates VALUES (1, 'x', 1, 1) ON CONFLICT (id) DO UPDATE SET rate = 0.12345678901",
        (),
        "22003",
    ),
    ("UPDATE rates SET rate = rate * 1.000000000001", (), "22003"),
    ("UPDATE rates SET rate = rate + $1", (Decimal("0.12345678901"),), "22003"),
    ("UPDATE rates SET rate = wide.rate FROM wide WHERE wide.id = 2", (), "22003"),
    (
        "MERGE INTO rates USING wide ON rates.id = wide.id - 1 WHEN MATCHED THEN UPDATE SET rate = wide.rate",
        (),
        "22003",
    ),
    ("INSERT INTO rates VALUES (2, 'toolong', 1, 1)", (), "22001"),
    ("INSERT INTO rates VALUES (2, $1, 1, 1)", ("toolong",), "22001"),
    ("INSERT INTO rates SELECT id, pair, 1, 1 FROM wide WHERE id = 2", (), "22001"),
    ("UPDATE rates SET pair = pair || '!'", (), "22001"),
]


@pytest.mark.parametrize(("sql", "values", "sqlstate"), LOSES)
def test_a_lossy_write_is_rejected(
    session: Session, sql: str, values: tuple[object, ...], sqlstate: str
) -> None:
    before = session.execute("SELECT * FROM rates").fetchall()
    with pytest.raises(DataError) as caught:
        run(session, sql, *values)
    assert caught.value.sqlstate == sqlstate
    assert '"rate"' in caught.value.message or '"pair"' in (caught.value.detail or "")
    assert session.execute("SELECT * FROM rates").fetchall() == before


def test_a_number_keeps_its_digits_wherever_it_stands() -> None:
    text = "SELECT CAST($1 AS DECIMAL(38,10)), $2::DECIMAL(38,10)"
    values = [Decimal("0.123456789012"), Decimal("1.5")]
    assert fit_numeric_casts(text, values) == "SELECT CAST($1 AS DECIMAL(38,12)), $2::DECIMAL(38,10)"


def test_an_update_of_other_columns_is_not_checked(session: Session) -> None:
    session.execute("CREATE TABLE marks (n INTEGER, word VARCHAR(3))")
    assert value_checks_for(session, "UPDATE marks SET n = n + 0.5", StatementKind.UPDATE) is None
    with pytest.raises(DataError, match="too long"):
        value_checks_for(session, """UPDATE marks SET n = 1, "WORD" = 'long'""", StatementKind.UPDATE)


def test_a_cached_statement_is_rechecked_after_ddl(session: Session) -> None:
    texts, sql = ValueCheckCache(), "INSERT INTO short (a) VALUES ($1)"
    session.execute("CREATE TABLE short (a VARCHAR(1))")
    kind = classify(sql).kind
    state = ClientState(session.database, lambda: session)
    first = texts.written(state, sql, kind)
    assert first is not None
    assert texts.written(state, sql, kind) is first
    session.execute("ALTER TABLE short ALTER a TYPE TEXT")
    assert texts.written(state, sql, kind) is None
    session.execute("DROP TABLE short")


def test_elements_of_arrays_and_temporary_tables_lose_nothing_either(session: Session) -> None:
    session.execute("CREATE TABLE lists (a VARCHAR(3)[], n postgresql.numeric[])")
    session.execute("CREATE TEMP TABLE own (n postgresql.numeric)")
    run(session, "INSERT INTO lists VALUES ($1, $2)", ["abc", None], [Decimal("0.5")])
    for sql, values, sqlstate in (
        ("INSERT INTO lists (a) VALUES ($1)", (["abc", "toolong"],), "22001"),
        ("INSERT INTO lists (a) VALUES ('{abc,\"too long\"}')", (), "22001"),
        ("INSERT INTO lists (n) VALUES ('{0.5, 0.12345678901}')", (), "22003"),
        ("INSERT INTO lists (n) VALUES (ARRAY[0.5, -0.12345678901])", (), "22003"),
        ("INSERT INTO lists (n) VALUES (['0.12345678901', NULL]::DECIMAL(38,10)[])", (), "22003"),
        ("INSERT INTO lists (a) VALUES (['abc', 'too long'])", (), "22001"),
        ("INSERT INTO own VALUES (0.12345678901)", (), "22003"),
        ("INSERT INTO own VALUES ($1)", (Decimal("0.12345678901"),), "22003"),
    ):
        with pytest.raises(DataError) as caught:
            run(session, sql, *values)
        assert caught.value.sqlstate == sqlstate
    session.execute("DROP TABLE lists")


def test_numbers_with_exponents_keep_their_digits(session: Session) -> None:
    session.execute(
        "CREATE TABLE powers (n postgresql.numeric, d DECIMAL(30,5), l postgresql.numeric[], f DOUBLE)"
    )
    run(session, "INSERT INTO powers VALUES (1E+20, -1e22, ARRAY[1E+20, 1.5e-3], 1e22)")
    expected = (Decimal("1E+20"), Decimal("-1E+22"), [Decimal("1E+20"), Decimal("0.0015")], 1e22)
    assert session.execute("SELECT * FROM powers").fetchall() == [expected]
    run(session, "UPDATE powers SET d = 1.5E+22")
    assert session.execute("SELECT d FROM powers").fetchall() == [(Decimal("1.5E+22"),)]
    session.execute("DROP TABLE powers")


@pytest.mark.parametrize(
    ("sql", "values"),
    [
        ("INSERT INTO codes VALUES ('de  ', ['de   '])", ()),
        ("INSERT INTO codes VALUES ($1, $2)", ("de  ", ["de   "])),
        ("INSERT INTO codes SELECT 'de' || '  ', ['de' || '  ']", ()),
        ("WITH w AS (INSERT INTO codes VALUES ('de  '::VARCHAR(9), ['de ']) RETURNING 1) FROM w", ()),
    ],
)
def test_excess_blanks_are_cut_off(session: Session, sql: str, values: tuple[object, ...]) -> None:
    session.execute("CREATE TABLE codes (code VARCHAR(2) PRIMARY KEY, more VARCHAR(2)[])")
    run(session, sql, *values)
    assert session.execute("FROM codes WHERE code = 'de'").fetchall() == [("de", ["de"])]


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO rates (id, pair) VALUES (2, 'abc''def')",
        "INSERT INTO rates (id, pair) VALUES (2, 1234567)",
        "INSERT INTO rates (id, pair) VALUES (2, 'toolong'::VARCHAR(9))",
        "WITH w AS (UPDATE rates SET pair = 'toolong' RETURNING 1) FROM w",
        "EXPLAIN ANALYZE UPDATE rates SET pair = 'toolong'",
    ],
)
def test_no_spelling_gets_a_long_string_past_the_check(session: Session, sql: str) -> None:
    with pytest.raises(DataError, match="too long for type character varying"):
        run(session, sql)
