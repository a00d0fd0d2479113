"""These protocols can be fuzzed."""

from __future__ import annotations

from .cases import Dialect
from .lines import LINES
from .nodes import NODES
from .postgres import POSTGRES

DIALECTS: dict[str, Dialect] = {dialect.name: dialect for dialect in (LINES, NODES, POSTGRES)}
