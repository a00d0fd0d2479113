"""Long lists of literals need the same privileges as short ones."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.parser.value_lists import MIN_LIST_CHARS

from .conftest import SessionFactory


@pytest.mark.slow
@pytest.mark.parametrize("count", [5, 900, 9_990])
def test_a_long_values_list_needs_the_insert_privilege(
    database: Database, as_user: SessionFactory, count: int
) -> None:
    rows = ", ".join(f"({number}, {number})" for number in range(10, 10 + count))
    assert (len(rows) > MIN_LIST_CHARS) == (count > 5)
    with as_user("bob") as bob, database.session() as owner:
        with pytest.raises(Error) as caught:
            bob.execute(f"INSERT INTO orders VALUES {rows}")
        assert caught.value.sqlstate == "42501"
        owner.execute("GRANT INSERT ON orders TO bob")
        assert bob.execute(f"INSERT INTO orders VALUES {rows}").rowcount == count
        assert bob.execute("SELECT count(*) FROM orders").fetchall() == [(count + 2,)]
