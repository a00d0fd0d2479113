"""The action of an ALTER is parsed by position, so keywords may be names."""

import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.parser.alter import Action, parse_alter


@pytest.mark.parametrize(
    ("text", "action", "path"),
    [
        ("ADD if INT", Action.ADD_COLUMN, ("if",)),
        ("ADD COLUMN IF NOT EXISTS s.x INT[] DEFAULT [1, 2]", Action.ADD_COLUMN, ("s", "x")),
        ("ADD UNIQUE (a, b)", Action.ADD_CONSTRAINT, ()),
        ("DROP COLUMN IF EXISTS exists;", Action.DROP_COLUMN, ("exists",)),
        ("DROP CONSTRAINT IF EXISTS c CASCADE", Action.DROP_CONSTRAINT, ("c",)),
        ("ALTER type SET NOT NULL", Action.SET_NOT_NULL, ("type",)),
        ("ALTER COLUMN type DROP DEFAULT", Action.DROP_DEFAULT, ("type",)),
        ("ALTER a SET DEFAULT type", Action.SET_DEFAULT, ("a",)),
        ("ALTER type SET TYPE INT", Action.SET_TYPE, ("type",)),
        ('RENAME "to" TO b', Action.RENAME_COLUMN, ("to",)),
        ("RENAME TO u", Action.RENAME, ()),
        ("RESET (ttl, ttl_column)", Action.RESET_OPTIONS, ()),
        *(
            (text, Action.OTHER, ())
            for text in ("", "ADD", "DROP a b", "DROP a, DROP b", "ALTER a TYPE INT USING")
        ),
    ],
)
def test_actions(text, action, path):
    parsed = parse_alter(f"ALTER TABLE IF EXISTS s.t {text}")
    assert (parsed.table, parsed.action, parsed.path) == (("s", "t"), action, path)


def test_the_parts_of_a_type_change():
    parsed = parse_alter("ALTER TABLE t ALTER A SET DATA TYPE VARCHAR(3) COLLATE nocase USING a || 'x'")
    assert (parsed.column_of(Action.SET_TYPE), parsed.column_of(Action.DROP_COLUMN)) == ("a", None)
    assert (parsed.sql(parsed.type), parsed.uncollated_type) == ("VARCHAR(3) COLLATE nocase", "VARCHAR(3)")
    assert parsed.sql(parsed.expression) == "a || 'x'"


def test_a_field_is_not_a_renamed_column():
    assert parse_alter("ALTER TABLE t RENAME s.x TO y").renamed_column is None


def test_a_malformed_constraint_action_has_a_position():
    with pytest.raises(ProgrammingError) as raised:
        parse_alter("ALTER TABLE t RENAME CONSTRAINT a b")
    assert (raised.value.sqlstate, raised.value.position) == ("42601", 35)
