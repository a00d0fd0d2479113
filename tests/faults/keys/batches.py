"""Batches are generated writes that name many rows by value, in each syntax and from each kind of source.

A batch writes either shared rows or its session's own rows. Batches of shared rows collide with other sessions, so
they only add to `v` or return what they delete. No other session writes a session's own rows, so a model predicts
their values, each row count and each violation exactly. Both kinds of rows have the same tenants and shards.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import NamedTuple

from .statements import (
    DUPLICATE,
    MISSING_PARENT,
    NUMBERS,
    PARENTS,
    PERMANENT,
    TAGS,
    GeneratedStatement,
    identity,
)

MAX_BATCH_ROWS = 200
_SHARED, _OWN_ROWS = range(256), 400


class Row(NamedTuple):
    id: int
    tenant: int
    url: str
    code: int
    tag: int
    v: int
    parent: int


_TYPES = Row("BIGINT", "INT", "VARCHAR", "INT", "INT", "BIGINT", "INT")
_COLUMNS = ", ".join(Row._fields)
_INSERT = f"INSERT INTO {{table}} ({_COLUMNS}) {{rows}}"
_UPSERT = f"{_INSERT} ON CONFLICT ({{key}}) DO UPDATE SET"
_ACCUMULATE = f"{_UPSERT} v = {{table}}.v + excluded.v, tag = excluded.tag, parent = excluded.parent"
_MERGE = "MERGE INTO {table} t USING {relation} ON {same_key}"
_ADD = "SET v = t.v + s.v, tag = s.tag, parent = s.parent"
_MERGE_ACTIONS = (
    f"WHEN MATCHED THEN UPDATE {_ADD}"
    f" WHEN NOT MATCHED THEN INSERT ({_COLUMNS}) VALUES ({', '.join(f's.{name}' for name in Row._fields)})"
)


def _added(old, new):
    return old._replace(v=old.v + new.v, tag=new.tag, parent=new.parent)


@dataclass(frozen=True)
class Action:
    """This is a kind of write. `matched` returns what becomes of an existing row: itself if skipped, None if deleted.

    An action that `inserts` adds the missing rows. One that `is_additive` adds the same amount to the sum for each row
    that it counts, and one that `skips` may count fewer rows than it names.
    """

    name: str
    sql: str
    matched: Callable[[Row, Row], Row | None]
    inserts: bool = True
    is_additive: bool = True
    skips: bool = False


INSERT = Action("insert", _INSERT, lambda old, _: old)
OVERWRITE = Action(
    "overwrite",
    f"{_UPSERT} " + ", ".join(f"{name} = excluded.{name}" for name in Row._fields[3:]),
    lambda _, new: new,
    is_additive=False,
)
REPLACE = replace(OVERWRITE, name="replace", sql=_INSERT.replace("INSERT", "INSERT OR REPLACE"))
DELETE = Action("delete", "", lambda _old, _new: None, inserts=False, is_additive=False, skips=True)
ACTIONS = (
    INSERT,
    INSERT,  # It has the most sources, and is the only action of COPY.
    OVERWRITE,
    REPLACE,
    DELETE,
    DELETE,  # Most other actions insert, so this needs more weight to keep some keys free.
    Action("upsert", _ACCUMULATE, _added),
    Action(
        "upsert where",
        f"{_ACCUMULATE} WHERE {{table}}.tag <= excluded.tag",
        lambda old, new: _added(old, new) if old.tag <= new.tag else old,
        skips=True,
    ),
    Action("do nothing", f"{_INSERT} ON CONFLICT DO NOTHING", lambda old, _: old, skips=True),
    Action("merge", f"{_MERGE} {_MERGE_ACTIONS}", _added),
    Action(
        "merge with delete",
        f"{_MERGE} WHEN MATCHED AND t.tag > s.tag THEN DELETE {_MERGE_ACTIONS}",
        lambda old, new: None if old.tag > new.tag else _added(old, new),
        is_additive=False,
    ),
    Action(
        "update from",
        f"UPDATE {{table}} t {_ADD} FROM {{relation}} WHERE {{same_key}}",
        _added,
        inserts=False,
        skips=True,
    ),
)


def _total(rows):
    return sum(row.v for row in rows.values())


class BatchGenerator:
    """This class generates one session's batches, and its single-row statements on its own rows.

    `model` maps each table's name to the session's own rows by number. Its values are never modified, so the caller
    undoes statements by restoring an earlier `model`. `sources` lists what the session's driver can send.
    """

    def __init__(self, rng, session_number, amount, sources):
        self._rng, self._amount, self._sources = rng, amount, sources
        first = 1000 * (session_number + 1)
        self._own = range(first, first + _OWN_ROWS)
        self.model = {}

    def own_rows_query(self, table):
        return f"SELECT {_COLUMNS} FROM {table.name} WHERE id >= {self._own.start} AND id < {self._own.stop}"

    def next(self, table):
        kinds = self._shared_batch, self._own_batch, self._own_row, self._read_tenant
        return self._rng.choices(kinds, (3, 5, 3, 1))[0](table)

    def _sample(self, numbers):
        size = self._rng.randint(2, self._rng.choice((4, 20, 70, MAX_BATCH_ROWS)))
        return self._rng.sample(numbers, min(size, len(numbers)))

    def _shared_batch(self, table):
        rng = self._rng
        action = rng.choice([one for one in ACTIONS if one.is_additive or one is DELETE])
        numbers = self._sample([one for one in _SHARED if action is not DELETE or one not in PERMANENT])
        parent = rng.choice(PARENTS) if rng.random() < 0.3 else 0
        rows = [
            Row(*identity(one), 2 * NUMBERS + one, rng.randrange(TAGS), self._amount, parent)
            for one in numbers
        ]
        if action is DELETE:
            statement = self._statement(table, action, rows, exclude="executemany")
            return replace(statement, sql=f"{statement.sql} RETURNING v")
        if rng.random() < 0.1:
            rows[0] = rows[0]._replace(code=rng.randrange(2 * NUMBERS))
        permanent = sum(one in PERMANENT for one in numbers)
        if action is INSERT and permanent:
            counts = ()
        elif action.skips:
            counts = range(0 if action.inserts else permanent, len(rows) + 1)
        else:
            counts = (len(rows),)
        return replace(
            self._statement(table, action, rows),
            adds=self._amount,
            counts=counts,
            is_right=lambda _, count: count in counts,
            may_collide=action is INSERT or bool(table.unique),
            may_lack_parent=table.is_related and parent != 0,
        )

    def _new_row(self, number):
        """Return new values for an own row. Its code and tag are outside the ranges of all shared rows."""
        rng = self._rng
        code, tag = 10 * number + rng.randrange(10), TAGS + rng.randrange(5)
        return Row(*identity(number), code, tag, self._amount * rng.randint(1, 9), 0)

    def _own_batch(self, table):
        before = self.model[table.name]
        action = self._rng.choice([one for one in ACTIONS if one is not REPLACE or not table.unique])
        numbers = [one for one in self._own if action is not INSERT or one not in before]
        if len(numbers) < 2:
            action, numbers = DELETE, self._own
        rows = [self._new_row(one) for one in self._sample(numbers)]
        after, count = dict(before), 0
        for row in rows:
            old = before.get(row.id)
            new = action.matched(old, row) if old else row if action.inserts else None
            count += new is not old
            if new:
                after[row.id] = new
            else:
                after.pop(row.id, None)
        if action in (INSERT, OVERWRITE) and self._rng.random() < 0.2:
            for sqlstate, row in self._violations(table, action, rows[-1], after):
                rows[-1] = row
                return replace(self._statement(table, action, rows), counts=(), fails_with=sqlstate)
        return self._predicted(self._statement(table, action, rows), table, after, count)

    def _violations(self, table, action, row, after):
        """Return, in random order, the SQLSTATEs that another row in place of `row` would cause, each with that row."""
        others = [one for one in after.values() if one.id != row.id]
        found = [(MISSING_PARENT, row._replace(parent=-1))] if table.is_related else []
        if action is INSERT:
            found.append((DUPLICATE, self._new_row(self._rng.choice(others).id)))
        if table.unique and (codes := [one.code for one in others if one.tenant == row.tenant]):
            found.append((DUPLICATE, row._replace(code=self._rng.choice(codes))))
        return self._rng.sample(found, len(found))

    def _predicted(self, statement, table, after, expected_count):
        return replace(
            statement,
            is_right=lambda _, count: count == expected_count,
            change=_total(after) - _total(self.model[table.name]),
            model={**self.model, table.name: after},
        )

    def _own_row(self, table):
        row = self._new_row(self._rng.choice(self._own))
        after, where = dict(self.model[table.name]), table.where(row.id)
        old, choice = after.pop(row.id, None), self._rng.random()
        if choice < 0.3:
            sql = f"SELECT {_COLUMNS} FROM {table.name} WHERE {where}"
            return GeneratedStatement(sql, is_right=lambda rows, _: rows == ([old] if old else []))
        if choice < 0.45:
            statement = GeneratedStatement(f"DELETE FROM {table.name} WHERE {where}")
            return self._predicted(statement, table, after, 1 if old else 0)
        if old:
            after[row.id] = old._replace(v=old.v + row.v, code=row.code)
            sql = f"UPDATE {table.name} SET v = v + {row.v}, code = {row.code} WHERE {where}"
        else:
            after[row.id] = row
            sql = _INSERT.format(table=table.name, rows=f"VALUES {tuple(row)}")
        return self._predicted(GeneratedStatement(sql), table, after, 1)

    def _read_tenant(self, table):
        tenant = identity(self._rng.choice(self._own))[1]
        expected = sorted(row for row in self.model[table.name].values() if row.tenant == tenant)
        sql = f"{self.own_rows_query(table)} AND tenant = {tenant}"
        return GeneratedStatement(sql, is_right=lambda rows, _: sorted(rows) == expected)

    def _statement(self, table, action, rows, exclude=""):
        """Return the statement that performs an action on rows, with a random source that the action can have."""
        key = table.key.split(", ")
        names = key if action is DELETE else Row._fields
        data = [tuple(getattr(row, name) for name in names) for row in rows]
        excluded = {exclude}
        if action is not INSERT:
            excluded.add("copy")
        if "{relation}" in action.sql:
            excluded.add("executemany")
        sources = [one for one in self._sources if one not in excluded]
        source = self._rng.choices(sources, [3 if one == "copy" else 1 for one in sources])[0]
        query, data = self._query(source, names, data)
        relation = "batch s" if source == "arrow" else f"({query}) s({', '.join(names)})"
        same_key = " AND ".join(f"t.{name} = s.{name}" for name in key)
        if source == "copy":
            sql = f"COPY {table.name} ({_COLUMNS}) FROM STDIN (FORMAT csv, HEADER false)"
        elif action is not DELETE:
            sql = action.sql.format(
                table=table.name, key=table.key, rows=query, relation=relation, same_key=same_key
            )
        elif source == "executemany":
            sql = f"DELETE FROM {table.name} WHERE " + " AND ".join(f"{name} = ?" for name in key)
        elif source == "values" and self._rng.random() < 0.7:
            keys = query.removeprefix("VALUES ")
            sql = f"DELETE FROM {table.name} WHERE ({table.key}) IN ({keys})"
        else:
            sql = f"DELETE FROM {table.name} t USING {relation} WHERE {same_key}"
        return GeneratedStatement(sql, source=source, data=data, form=action.name)

    def _query(self, source, names, rows):
        """Return the query that produces rows from a source, and the data that the driver sends with it."""
        columns = [list(column) for column in zip(*rows, strict=True)]
        arrays = [f"?::{getattr(_TYPES, name)}[]" for name in names]
        match source:
            case "values":
                return "VALUES " + ", ".join(f"({', '.join(map(repr, row))})" for row in rows), None
            case "unnest":
                return "SELECT " + ", ".join(f"unnest({one})" for one in arrays), columns
            case "unnest in FROM":
                return f"SELECT * FROM unnest({', '.join(arrays)})", columns
            case "arrow":
                return "SELECT * FROM batch", dict(zip(names, columns, strict=True))
        return f"VALUES ({', '.join('?' * len(names))})", rows
