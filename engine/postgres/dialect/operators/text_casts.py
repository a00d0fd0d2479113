"""Casts of text expressions to other types are translated for DuckDB. `additions/literals.py` handles literals."""

from __future__ import annotations

from dataclasses import replace

from ....types import fold, quote_string
from ...values.casts import is_plain_sql, is_repeatable, normalized_sql, reads_text_once, type_named
from . import json_operators
from .calls import UNKNOWN, Call, Operand, bind


def may_apply(call: Call) -> bool:
    """Return whether a cast's operand may be text, and its type has an input function."""
    operand = call.operands[0]
    if not operand.may_be_text or operand.declared == "parameter" or operand.type not in (None, "VARCHAR"):
        return False
    kind = type_named(call.detail)
    # Policies compare keys with settings, and are routed only if they stay recognizable.
    is_key = operand.sql.count("current_setting") == 1 and kind in ("INTEGER", "BIGINT", "SMALLINT", "UUID")
    return kind is not None and not kind.startswith(("VARCHAR", "BLOB")) and not is_key


def applies(call: Call) -> bool:
    """Return whether a cast's operand is text or a list of texts, or may be, as in the body of a macro."""
    operand = call.operands[0]
    if call.detail.endswith("]"):
        return operand.type == "VARCHAR[]" and not call.is_stored
    return operand.type == "VARCHAR" or (operand.type == UNKNOWN and operand.is_simple)


def cast(call: Call) -> str:
    """Return SQL for a cast of text that gives PostgreSQL's value or an error."""
    kind, operand = type_named(call.detail) or "", call.operands[0]
    if operand.extraction is not None and kind != "JSON":
        operand = json_operators.unformatted(operand)
    if operand.type == "VARCHAR" and "excluded" in fold(operand.sql):
        # The binder may report the type of what the INSERT selects, and not that of the column.
        operand = operand.written(f"CAST({operand.sql} AS VARCHAR)")

    def write(text: str) -> str:
        return normalized_sql(text, kind.removesuffix("[]"), call.date_order)

    if operand.literal is not None and operand.type == "VARCHAR":
        sql = quote_string(operand.literal)
    elif kind.endswith("]"):
        sql = f"list_transform({operand.sql}, lambda __element: {write('__element')})"
    elif operand.type == UNKNOWN:  # DuckDB drops the other branch while planning.
        as_text = call.with_operands([Operand(f"({write(operand.cast('VARCHAR').sql)})")])
        return f"(CASE WHEN typeof({operand.sql}) = 'VARCHAR' THEN {as_text} ELSE {call.with_operands([operand])} END)"
    elif reads_text_once(kind):
        sql = write(operand.sql)
    elif call.is_cast_often and operand.is_simple and not call.is_stored:
        # `t::date` gets the alias `t`, so each mention of `t` in a later cast counts toward the limit on expansion.
        others = bind(operand.sql, "__text", write("__text"))
        sql = f"(CASE WHEN {is_plain_sql(operand.sql, kind)} THEN {operand.sql} ELSE {others} END)"
    else:
        sql = call.let([replace(operand, is_simple=is_repeatable(operand.sql))], write)
    return call.with_operands([Operand(sql)])
