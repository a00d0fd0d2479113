"""The scope lists the tables that are visible at a position in a statement."""

from __future__ import annotations

import pytest

from duckraft.engine.parser.lexer import significant
from duckraft.engine.types import Column
from duckraft.shell.prompt.scope import sources_at

TABLES = {
    "ducks": (Column("id", "INTEGER"), Column("weight", "DOUBLE")),
    "ponds": (Column("pond", "VARCHAR"), Column("depth", "DOUBLE")),
}


def names_at(text: str) -> dict[str, list[str]]:
    """Return the names and columns of the tables in scope at the `|`."""
    offset = text.index("|")
    sources, _ = sources_at(
        significant(text.replace("|", "")), offset, lambda parts: TABLES.get(parts[-1].lower(), ())
    )
    return {source.name: [column.name for column in source.columns] for source in sources}


DUCKS, PONDS = ["id", "weight"], ["pond", "depth"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("select | from ducks", {"ducks": DUCKS}),
        ("select | from ducks as d, main.ponds p where d.id = 1", {"d": DUCKS, "p": PONDS}),
        ("select | from ducks left join ponds using (pond)", {"ducks": DUCKS, "ponds": PONDS}),
        ("from ducks d(number) select |", {"d": ["number", "weight"]}),
        ("update ducks set | where", {"ducks": DUCKS}),
        ("insert into ponds (|", {"ponds": PONDS}),
        ("delete from ducks using ponds where |", {"ducks": DUCKS, "ponds": PONDS}),
        ("select | from (select id, weight * 2 as double, count(*) from ducks) x", {"x": ["id", "double"]}),
        ("select | from (select d.* from ducks d, ponds) x", {"x": DUCKS}),
        ("with x(a, b) as (from ducks) select | from x", {"x": ["a", "b"]}),
        (
            "with x as (from ducks), y as materialized (select weight from x) select | from y",
            {"y": ["weight"]},
        ),
        ("select 1 from ducks where exists (select | from ponds)", {"ponds": PONDS, "ducks": DUCKS}),
        ("select | from ducks where exists (select 1 from ponds)", {"ducks": DUCKS}),
        ("select id from ducks union all select | from ponds", {"ponds": PONDS}),
        ("select | from ducks union all select pond from ponds", {"ducks": DUCKS}),
        ("select | from read_csv('a.csv') c", {"c": []}),
        ("select | from", {}),
        ("|", {}),
        (") ) select ( | from (((", {}),
    ],
)
def test_tables_in_scope(text: str, expected: dict[str, list[str]]) -> None:
    assert names_at(text) == expected


def test_columns_of_a_subquery_keep_their_types() -> None:
    text = "select  from (select weight as w, id + 1 as i from ducks) x"
    ((source,), _) = sources_at(significant(text), 7, lambda parts: TABLES[parts[0]])
    assert source.columns == (Column("w", ""), Column("i", ""))
