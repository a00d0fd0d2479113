"""The operators of `jsonb` answer as PostgreSQL's do, and those of lists stay DuckDB's."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.postgres.dialect.additions import translated
from duckraft.engine.session import Session
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")

_DOCUMENT = '{"a": 1, "b": [1, null, {"c": "x", "d/e": 2}], "n": null}'


def fill(session: Session) -> None:
    session.execute("CREATE TABLE docs (id INTEGER PRIMARY KEY, data JSON, tags VARCHAR[])")
    session.execute("INSERT INTO docs VALUES (1, ?, ['x']), (2, NULL, NULL)", [_DOCUMENT])


@pytest.fixture
def ask(database_with) -> Asking:
    return Asking(database_with(fill).session())


@pytest.mark.parametrize(
    ("whole", "part", "contains"),
    [
        ('{"a": 1, "b": 2}', '{"a": 1.0}', True),
        ('{"a": "1"}', '{"a": 1}', False),
        ('{"a": {"b": 1}}', '{"b": 1}', False),
        ('{"a": [1, 2]}', '{"a": 1}', False),
        ("{}", '{"a": null}', False),
        ('[1, "it\'s", null]', '[null, "it\'s", 1, 1]', True),
        ("[1, 2]", "2", True),
        ("2", "[2]", False),
        ("[[1]]", "[1]", False),
        ("[]", "{}", False),
        ('[{"a": 1}, {"b": 2}]', '[{"a": 1, "b": 2}]', False),
        ('[{"a": true, "b": 2}]', '[{"b": 2}, {"a": true}]', True),
        ("[9007199254740993]", "[9007199254740992]", False),
    ],
)
def test_containment_whichever_side_is_known(ask: Asking, whole: str, part: str, contains: bool) -> None:
    written_whole, written_part = (text.replace("'", "''") for text in (whole, part))
    asked = f"$1::jsonb @> '{written_part}', $2::jsonb <@ '{written_whole}', $1::jsonb @> $2::jsonb"
    assert ask(f"SELECT {asked}", whole, part) == [(contains,) * 3]


@pytest.mark.parametrize(
    ("condition", "holds"),
    [
        ("""data @> '{"b": [{"d/e": 2}]}'""", True),
        ("docs.data -> 'b' @> '[2]'::jsonb", False),
        ("data ? 'n'", True),
        ("data ? 'c'", False),
        ("""(data -> 'b' -> 2 -> 'c') ? 'x'""", True),
        ("data ?| ARRAY['z', 'a']", True),
        ("data ?& '{a,z}'", False),
        ("data -> 'n' = 'null'::jsonb", True),
        ("(data -> 'a') < '0.5e1'::jsonb", True),
        ("data #> ARRAY['b', '0'] = '1.0'::jsonb", True),
        ("""data = '{"n":null,"a":1,"b":[1,null,{"d/e":2,"c":"x"}]}'::jsonb""", True),
        ("tags @> ['x']", True),
    ],
)
def test_operator_results_and_null_handling(ask: Asking, condition: str, holds: bool) -> None:
    assert ask(f"SELECT {condition} FROM docs ORDER BY id") == [(holds,), (None,)]


def test_deep_containment_fails_unless_the_value_is_known(ask: Asking) -> None:
    sql, part = "SELECT data @> $1::jsonb FROM docs WHERE id = 1", '{"b": [{"c": "x"}]}'
    with pytest.raises(Error, match="nest too deep"):
        ask(sql, part)
    assert ask.session.execute(
        translated(ask.session.context, sql, values={"1": part}), [part]
    ).fetchall() == [(True,)]


def test_an_assignment_is_not_a_comparison(ask: Asking) -> None:
    sql = "UPDATE docs SET data = '[]'::jsonb, tags = NULL WHERE data = '0'::jsonb"
    assert translated(ask.session.context, sql).startswith("UPDATE docs SET data = '[]'::JSON, tags = NULL")
    assert ask(sql) == []


_FROM = """FROM (SELECT '{"a": {"b c": [1, {"d": "x"}]}}'::jsonb AS j) AS t"""


@pytest.mark.parametrize(
    ("item", "value"),
    [
        ("""(t.j #> '{a,"b c",0}') = '1'::jsonb""", True),
        ("j #>> '{a, b c}'", '[1,{"d":"x"}]'),
        ("""t."j"::json #>> '{a,"b c",-1,d}' || '!'""", "x!"),
        ("""j #> '{a,"b c",1}' #>> '{d}'""", "x"),
        ("""j->'a' #>> '{"b c",1,d}'""", "x"),
        ("""(struct_pack(v := j)).v #>> '{a,"b c",1,d}'""", "x"),
    ],
)
def test_a_path_leads_to_a_value(ask: Asking, item: str, value: object) -> None:
    assert ask(f"SELECT {item} {_FROM}") == [(value,)]


def test_two_untyped_values_are_not_compared_as_documents(ask: Asking) -> None:
    """PostgreSQL compares '9' with '9.0' as text here."""
    with pytest.raises(Error) as raised:
        ask("SELECT '9' IN (data::jsonb, '9.0') FROM docs")
    assert raised.value.sqlstate == "0A000"
    assert ask("SELECT '9'::jsonb IN (data::jsonb, '9.0') FROM docs WHERE id = 1") == [(True,)]
