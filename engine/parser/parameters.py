"""A statement's parameters are selected and checked, and positions are mapped back across their numbering.

`fingerprint.py` numbers the parameters, and DuckDB binds their values.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..errors import ProgrammingError
from ..types import Parameters
from .lexer import Kind, scan
from .text_cache import cached_by_text


def parameters_in(piece: str, parameters: Parameters) -> Parameters:
    """Return, by name or number, only the parameter values that SQL with `$n` placeholders uses; None if it uses none.

    DuckDB rejects extra ones.
    """
    if parameters is None:
        return None
    used = parameter_names(piece)
    if not used:
        return None
    return {name: value for name, value in named_parameters(parameters).items() if name in used}


def check_parameters(text: str, parameters: Parameters) -> None:
    """Raise ProgrammingError (08P01) if a `$n` or `$name` placeholder has no value, or a value has no placeholder."""
    wanted, given = parameter_names(text), set(named_parameters(parameters))
    if wanted - given:
        listed = ", ".join(f"${name}" for name in sorted(wanted - given))
        raise ProgrammingError(f"no value is given for the parameter {listed}", sqlstate="08P01")
    if given - wanted:
        listed = ", ".join(f"${name}" for name in sorted(given - wanted))
        raise ProgrammingError(f"the statement has no parameter {listed}", sqlstate="08P01")


def position_before_numbering(text: str, position: int) -> int:
    """Map a 1-based position in the numbered text (`$1`, `$2`, …) back to the original `text` with `?`."""
    count = shift = 0
    for lexeme in scan(text):
        if lexeme.kind is Kind.PARAMETER and lexeme.text == "?":
            if lexeme.start + shift + 1 >= position:
                break
            count += 1
            shift += len(str(count))
    return position - shift


def parameter_names(text: str) -> set[str]:
    """Return the names or numbers of the parameters in a text."""
    if "$" not in text and "?" not in text:  # Planned SQL is long and usually has no parameters.
        return set()
    return set(_parameter_names(text))


@cached_by_text
def _parameter_names(text: str) -> tuple[str, ...]:
    """Return the name or number of each parameter in a text."""
    return tuple(lexeme.text[1:] for lexeme in scan(text) if lexeme.kind is Kind.PARAMETER)


def named_parameters(parameters: Parameters) -> Mapping[str, Any]:
    """Return parameter values as a mapping, in which positional ones have the keys "1", "2" and so on."""
    if parameters is None:
        return {}
    if isinstance(parameters, Mapping):
        return parameters
    return {str(number): value for number, value in enumerate(parameters, start=1)}
