"""These tests cover the options of COPY with STDIN or STDOUT."""

import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.proxy.postgres.statements.copy_syntax import parse_copy


@pytest.mark.parametrize("option", ["NULL", "DELIMITER (a)", "ENCODING (a)"])
def test_an_option_without_its_string_is_a_syntax_error(option):
    with pytest.raises(ProgrammingError, match="requires a string"):
        parse_copy(f"COPY t FROM STDIN ({option})")
