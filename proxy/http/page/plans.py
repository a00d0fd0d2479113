"""A statement's plan is rendered as a tree."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import Error
from duckraft.engine.types import quote_string

from ..html import Child, Html, element

if TYPE_CHECKING:
    from duckraft.engine.api import Database

_TIMEOUT = "5s"


def plan_of(database: Database, session: str) -> Html:
    """Render the plan of a session's current or last statement, or the reason why there is none."""
    import json

    member = database.gateway.sessions.find(session)
    if member is None or not member.statement:
        return element("p", "The statement has finished.", class_="none")
    try:
        # Use the privileges of the session's user, so that planning reads nothing that this user may not read.
        with database.session(member.client) as explain_session:
            explain_session.execute(f"SET statement_timeout = {quote_string(_TIMEOUT)}").close()
            explain_session.execute(f"SET dialect = {quote_string(member.dialect)}").close()
            ((text,),) = explain_session.execute(f"EXPLAIN (FORMAT json) {member.statement}").fetchall()
    except Error as error:
        return element("p", f"No plan is available: {error.message}", class_="none")
    return element("ul", *_branches(json.loads(text)), class_="tree")


def _branches(values: Mapping[str, Any]) -> list[Html]:
    """Render each field of a JSON plan as an item of a nested HTML list (see docs/explain.md)."""
    return [
        element("li", element("small", f"{name.replace('_', ' ')} "), *_render_value(name, value))
        for name, value in values.items()
    ]


def _render_value(name: str, value: Any) -> list[Child]:
    """Render a plan field's value: objects as nested lists, SQL preformatted, and the rest as text."""
    if isinstance(value, dict):
        return [element("ul", *_branches(value))]
    if isinstance(value, list) and value and isinstance(value[0], dict):
        return [element("ul", *(element("li", element("ul", *_branches(item))) for item in value))]
    if isinstance(value, list):
        return [", ".join(map(str, value))]
    return [element("pre", str(value)) if name == "sql" else str(value)]
