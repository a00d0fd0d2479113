"""The expressions in a statement are parsed with PostgreSQL's operator precedence.

The parser never fails and needs no statement grammar: it skips whatever is not an operand or an operator. It does not
recurse into brackets, so nesting depth is unlimited. It does not validate the statement, and `rules.py` gives operators
their meaning.
"""

from __future__ import annotations

from dataclasses import field
from itertools import pairwise

from ....lazy import dataclass
from ....parser.lexer import Kind, Lexeme, significant
from ....parser.names import name_at
from ....types import fold
from ...values.intervals import UNITS
from ..operands import end_of_type

COMPARISONS = frozenset({"=", "<>", "!=", "<", "<=", ">", ">="})
COLUMN_LIST = "columns"
"""This is the `detail` of what looks like a call, but is a name with a list of columns."""

_IS, _COMPARISON, _MEMBERSHIP, _OTHER, _SUM, _PRODUCT, _POWER, _ZONE, _SIGN = range(1, 10)
_PRECEDENCE = {
    **dict.fromkeys(COMPARISONS, _COMPARISON),
    **dict.fromkeys(("IS DISTINCT FROM", "IS NOT DISTINCT FROM"), _IS),
    **dict.fromkeys(("BETWEEN", "BETWEEN SYMMETRIC", "IN", "LIKE", "ILIKE", "OVERLAPS"), _MEMBERSHIP),
    **dict.fromkeys(("+", "-"), _SUM),
    **dict.fromkeys(("*", "/", "//", "%"), _PRODUCT),
    "^": _POWER,
    "AT TIME ZONE": _ZONE,
}
_OPERATOR_CHARACTERS = frozenset("+-*/<>=~!@#%^&|?")
_KEEP_SIGN = frozenset("~!@#%^&|?")
"""An operator can end in `+` or `-` only if it has one of these."""
_KEYWORDS = frozenset(
    """
    ALL AND ANY AS ASC BETWEEN BOTH BY CHECK DEFAULT DESC DISTINCT ELSE END ESCAPE EXCEPT FOR FROM GROUP HAVING ILIKE
    IN INTERSECT INTO IS JOIN LATERAL LEADING LIKE LIMIT NOT OFFSET ON OR ORDER PLACING QUALIFY RETURNING SELECT SET
    SIMILAR SOME THEN TO TRAILING UNION USING VALUES VARIADIC WHEN WHERE WITH
    """.split()  # noqa: SIM905
)
_NO_ALIASES = (_KEYWORDS - {"AS"}) | {"LEFT", "RIGHT", "FULL", "INNER", "CROSS", "NATURAL", "WINDOW", "FETCH"}
_FRAMES = frozenset({"ROWS", "RANGE", "GROUPS"})
_BEFORE_PARAMETERS = _FRAMES | {"INTERVAL", "FIRST", "NEXT", "SAMPLE"}
"""After these words `?` is a parameter, although they could be column names."""
_QUERIES = frozenset({"SELECT", "WITH", "VALUES", "INSERT", "UPDATE", "DELETE"})
_CLAUSES = frozenset(
    {
        "SELECT",
        "FROM",
        "JOIN",
        "ON",
        "WHERE",
        "SET",
        "HAVING",
        "QUALIFY",
        "RETURNING",
        "WHEN",
        "LIMIT",
        "OFFSET",
    }
)
_TESTS = frozenset({"NULL", "TRUE", "FALSE", "UNKNOWN"})
_UNITS = frozenset({"YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"})
_ARGUMENT_KEYWORDS = {
    "extract": ("FROM",),
    "overlay": ("PLACING", "FROM", "FOR"),
    "position": ("IN",),
    "substring": ("FROM", "FOR", "SIMILAR", "ESCAPE"),
    "trim": ("BOTH", "LEADING", "TRAILING", "FROM"),
}
_DEFINING = frozenset({"MACRO", "FUNCTION", "EXISTS", "INTO", "TABLE", "VIEW", "REFERENCES"})
"""After these words, a name with a list in parentheses is no call."""
_TRIMS = {"leading": "ltrim", "trailing": "rtrim"}
_CLOSING = {"(": ")", "[": "]", "{": "}", "CASE": "END"}


@dataclass(slots=True, eq=False)
class Node:
    """A `Node` is an expression that spans the lexemes from `first` to `last`.

    `operator` is a symbol, uppercase keywords, a function as `name()`, or empty. `children` are all direct
    subexpressions, including the `operands`. `detail` is the type of a cast, the comparison for ANY, ALL or rows, the
    width of the rows of an IN, or the brackets of a subscript. `clause` names the clause in which the node is a
    top-level item, such as `ORDER`. `names` has the name or keyword before each argument of a call, if any has one.
    """

    operator: str
    first: int
    last: int
    operands: list[Node] = field(default_factory=list)
    children: list[Node] = field(default_factory=list)
    detail: str = ""
    clause: str = ""
    names: tuple[str, ...] = ()


class Expressions:
    """This class parses the expressions of one statement.

    `nodes` lists them all, children first, and `roots` the outermost ones. `blocks` gives each lexeme the start index
    of its query block, within which a column name has one meaning. `shape` holds the lexemes after `blanked`.
    """

    def __init__(self, sql: str) -> None:
        self.sql = sql
        self.lexemes = [part for lexeme in significant(sql) for part in _split_signs(lexeme)]
        self.words = [lexeme.upper or lexeme.text for lexeme in self.lexemes]
        self.shape = [blanked(lexeme) for lexeme in self.lexemes]
        self._has_set_operation = not {"UNION", "INTERSECT", "EXCEPT"}.isdisjoint(self.words)
        self.nodes: list[Node] = []
        self.blocks: list[int] = []
        self._groups: dict[int, tuple[int, list[Node]]] = {}
        """This maps the index of an opening bracket or CASE to the index of its end and the expressions inside."""
        self._read_groups()
        self.roots = self._scan(0, len(self.words))

    def word(self, index: int) -> str:
        """Return a lexeme's text, uppercased if it is a bare word, or an empty string if out of range."""
        return self.words[index] if 0 <= index < len(self.words) else ""

    def span(self, node: Node) -> tuple[int, int]:
        """Return the start and end offsets of a node's text."""
        return self.lexemes[node.first].start, self.lexemes[node.last - 1].end

    def alias(self, index: int) -> str:
        """Return the name that a FROM item gets from the words at `index`, or "" if there is none."""
        index += self.word(index) == "AS"
        is_name = index < len(self.words) and self.lexemes[index].kind in (Kind.WORD, Kind.QUOTED)
        return self.lexemes[index].identifier if is_name and self.words[index] not in _NO_ALIASES else ""

    def closing(self, opening: int) -> int:
        """Return the index of the bracket that closes the one at `opening`."""
        return self._groups[opening][0]

    def aliases(self) -> tuple[set[str], set[str]]:
        """Return supersets of the statement's column aliases and query aliases, in lower case."""
        columns: set[str] = set()
        queries: set[str] = set()
        for node in self.nodes:
            if node.operator != "NAME" and not (node.operator.endswith("()") and node.operator != "()"):
                continue
            name = fold(self.lexemes[node.first].identifier)
            before = node.first - 1 - (self.word(node.first - 1) == "AS")
            is_alias = before < node.first - 1 or self._ends_operand(before)
            is_cte = self.word(node.last) == "AS" and self.word(node.last + 1) in (
                "(",
                "NOT",
                "MATERIALIZED",
            )
            if is_alias or node.operator != "NAME":  # A column is named after its function, too.
                columns.add(name)
            if is_cte or (is_alias and (self.word(before) == ")" or node.operator != "NAME")):
                queries.add(name)
                columns.update(fold(self.lexemes[operand.first].identifier) for operand in node.operands)
        return columns, queries

    def _ends_operand(self, index: int) -> bool:
        """Return whether a lexeme can be the last of an operand: a name, a value, a closing bracket or END."""
        word = self.word(index)
        is_symbol = index < 0 or self.lexemes[index].kind is Kind.SYMBOL
        return word in (")", "]", "END") or not (is_symbol or word in _KEYWORDS or word in _QUERIES)

    @property
    def defines_table(self) -> bool:
        """Return whether the expressions are defaults, constraints, generated columns or index keys."""
        return self.word(0) in ("CREATE", "ALTER") and not {
            "SELECT",
            "VALUES",
            "MACRO",
            "FUNCTION",
            "TRIGGER",
        }.intersection(self.words)

    def is_in_conflict_target(self, node: Node) -> bool:
        """Return whether an expression names an index after ON CONFLICT, and so must be translated like that."""
        block = self.blocks[node.first]
        is_conflict = (self.word(block - 1), self.word(block)) == ("ON", "CONFLICT")
        return is_conflict and "DO" not in self.words[block : node.first]

    def inserted_table(self, node: Node) -> str:
        """Return the unqualified name of the table into which the last INSERT before a node writes, or ""."""
        into = next((at for at in reversed(range(node.first)) if self.words[at] == "INTO"), None)
        found = None if into is None else name_at(self.lexemes, into + 1)
        return found[0][-1] if found else ""

    def _read_groups(self) -> None:
        """Parse the contents of every bracket pair and CASE, innermost first, and record each lexeme's query block."""
        opened: list[tuple[int, int]] = []
        block = 0
        for index, word in enumerate(self.words):
            word = "" if self.word(index - 1) in (".", "AS") and word in ("CASE", "END") else word
            if word in _QUERIES or word in ("CONFLICT", "RETURNING"):
                block = index
            self.blocks.append(block)
            if word in _CLOSING:
                opened.append((index, block))
            elif opened and word == _CLOSING[self.words[opened[-1][0]]]:
                start, block = opened.pop()
                self._groups[start] = (index, self._scan(start + 1, index))

    def _scan(self, index: int, end: int) -> list[Node]:
        """Parse the expressions from `index` to `end`."""
        found: list[Node] = []
        clause = ""
        while index < end:
            word, before = self.words[index], self.word(index - 1)
            if word in _CLAUSES or word == "BY":
                clause = before if word == "BY" else word
            is_target = clause == "SET" and before in ("SET", ",")
            node = self._expression(index, end, _SIGN if is_target else 0)
            if node is not None and clause == "ORDER" and not self._has_set_operation:
                node = self._node("ORDER", node.first, node.last, [node])
            if node is not None:
                node.clause = "TARGET" if is_target else clause
                found.append(node)
            index = index + 1 if node is None else node.last
        return found

    def _node(
        self,
        operator: str,
        first: int,
        last: int,
        operands: list[Node],
        detail: str = "",
        others: list[Node] | None = None,
    ) -> Node:
        """Create an expression node, append it to `nodes` and return it.

        `others` are children that are not operands.
        """
        children = sorted([*operands, *others], key=lambda child: child.first) if others else operands
        self.nodes.append(Node(operator, first, last, operands, children, detail))
        return self.nodes[-1]

    # Operators.

    def _expression(self, index: int, end: int, weakest: int) -> Node | None:
        """Parse the longest expression at `index` whose operators bind tighter than `weakest`."""
        left = self._operand(index, end)
        while left is not None and left.last < end:
            at = left.last + 1 + (self.word(left.last + 1) == "NOT")
            if self.words[left.last] == "IS" and self.word(at) in _TESTS and weakest < _IS:
                left = self._node("", left.first, at + 1, [left])
                continue
            operator, start = self._operator(left.last)
            precedence = _PRECEDENCE.get(operator, _OTHER)
            whole = self._binary(left, operator, start, end) if operator and precedence > weakest else None
            if whole is None:
                break
            left = whole
        return left

    def _operator(self, index: int) -> tuple[str, int]:
        """Return the binary operator at `index`, or an empty string, and the index after it."""
        word = self.words[index]
        if word == "?" and self.word(index - 1) in _BEFORE_PARAMETERS:
            return "", index
        if word == "?" and self.word(index + 1) in ("|", "&"):
            return word + self.words[index + 1], index + 2
        if word == "OPERATOR" and index + 1 in self._groups:
            closing = self._groups[index + 1][0]
            return self.words[closing - 1], closing + 1
        if word != "=>" and _OPERATOR_CHARACTERS.issuperset(word):
            return word, index + 1
        if word == "BETWEEN" and self.word(index - 1) in _FRAMES:
            return "", index
        index += word == "NOT"
        for count in (4, 3, 2, 1):
            if (words := " ".join(self.words[index : index + count])) in _PRECEDENCE:
                return words, index + count
        return "", index

    def _binary(self, left: Node, operator: str, start: int, end: int) -> Node | None:
        """Parse the right side of an operator, IN, ANY or BETWEEN.

        Return the whole expression, or None if it has none.
        """
        if self.word(start) in ("ANY", "SOME", "ALL") or operator == "IN":
            opening = start + (operator != "IN")
            if opening not in self._groups or self.word(left.first - 2) == "POSITION":
                return None
            items, others = self._items(opening)
            last = self._groups[opening][0] + 1
            if items and all(
                row.operator == "ROW" and len(row.operands) == len(left.operands) for row in (left, *items)
            ):
                fields = [value for row in (left, *items) for value in row.operands]
                return self._node("IN ROWS", left.first, last, fields, str(len(left.operands)))
            kind = "" if not items else "IN" if operator == "IN" else "ANY"
            return self._node(kind, left.first, last, [left, *items], operator, others)
        precedence = _PRECEDENCE.get(operator, _OTHER)
        right = self._expression(start, end, precedence)
        if right is None:
            return None
        operands = [left, right]
        if operator.startswith("BETWEEN") and self.word(right.last) == "AND":
            high = self._expression(right.last + 1, end, precedence)
            operands += [high] if high else []
        elif operator in COMPARISONS and left.operator == right.operator == "ROW":
            kind = "ROWS" if len(left.operands) == len(right.operands) else ""
            return self._node(kind, left.first, right.last, left.operands + right.operands, operator)
        elif operator == "OVERLAPS":
            return self._node("overlaps()", left.first, right.last, left.operands + right.operands)
        return self._node(operator, left.first, operands[-1].last, operands)

    # Operands.

    def _operand(self, index: int, end: int) -> Node | None:
        """Parse a primary expression with its signs, casts and subscripts."""
        first = index
        while index < end and self.words[index] in ("+", "-"):
            index += 1
        node = self._primary(index) if index < end else None
        while node is not None and node.last < end and (whole := self._postfix(node)) is not None:
            node = whole
        return node if node is None or first == index else self._node("SIGN", first, node.last, [node])

    def _postfix(self, node: Node) -> Node | None:
        """Extend an operand by the cast, subscript, field access or COLLATE after it. Return None if none follows."""
        at, word = node.last, self.words[node.last]
        if word == "::" and at + 1 < len(self.words):
            last = min(end_of_type(self.lexemes, at + 1), len(self.words))
            return self._node("CAST", node.first, last, [node], " ".join(self.words[at + 1 : last]))
        if word == "[" and at in self._groups:
            closing, inner = self._groups[at]
            covered = {index for child in inner for index in range(child.first, child.last)}
            between = "".join(self.words[index] for index in range(at, closing + 1) if index not in covered)
            return self._node("[]", node.first, closing + 1, [node, *inner], between)
        if word in (".", "COLLATE") and at + 1 < len(self.words):
            return self._node("", node.first, at + 2, [node])
        return None

    def _primary(self, index: int) -> Node | None:
        """Parse the value, name, call, CASE or bracketed expression at `index`, or return None if none starts there."""
        word, kind = self.words[index], self.lexemes[index].kind
        if word == "CASE" and index in self._groups:
            return self._case(index)
        if word == "ARRAY" and self.word(index + 1) == "[" and index + 1 in self._groups:
            return self._list("ARRAY", index, index + 1)
        if word == "ROW" and index + 1 in self._groups:
            return self._list("ROW", index, index + 1)
        if index in self._groups:
            return self._list({"(": "()", "[": "ARRAY"}.get(word, ""), index, index)
        if word == "INTERVAL" and (counted := self._counted_interval(index)) is not None:
            return counted
        if kind in (Kind.STRING, Kind.NUMBER, Kind.PARAMETER) or word == "NULL":
            return self._node("VALUE", index, index + 1, [])
        if kind not in (Kind.WORD, Kind.QUOTED) or word in _KEYWORDS:
            return None
        last = index + 1
        while self.word(last) == "." and last + 1 < len(self.words):
            last += 2
        if self.word(last) == "(" and last in self._groups:
            return self._call(index, last)
        return self._typed_literal(index) or self._node("NAME", index, last, [])

    def _counted_interval(self, index: int) -> Node | None:
        """Parse DuckDB's `INTERVAL 3 DAYS` or `INTERVAL (n) DAY`."""
        closing, inner = self._groups.get(index + 1, (index + 1, []))
        is_count = self.word(index + 1) == "(" or self.word(index + 1).isdecimal()
        has_unit = fold(self.word(closing + 1)) in UNITS
        return self._node("", index, closing + 2, [], others=inner) if is_count and has_unit else None

    def _typed_literal(self, index: int) -> Node | None:
        """Parse a literal such as `date '2026-01-01'` or `interval '1' day`."""
        at = end_of_type(self.lexemes, index)
        if (
            at >= len(self.words)
            or self.lexemes[at].kind is not Kind.STRING
            or self.lexemes[index].kind is not Kind.WORD
        ):
            return None
        last = at + 1
        while self.words[index] == "INTERVAL" and self.word(last) in _UNITS:
            last += 2 if self.word(last + 1) == "TO" else 1
        value = self._node("VALUE", at, at + 1, [])
        return self._node("LITERAL", index, last, [value], " ".join(self.words[index:at]))

    def _list(self, operator: str, first: int, opening: int) -> Node:
        """Return the node for brackets and their items: an array, a row, a parenthesized expression or a subquery."""
        items, others = self._items(opening)
        if operator == "()" and len(items) != 1:
            operator = "ROW" if items else ""
        return self._node(operator, first, self._groups[opening][0] + 1, items, others=others)

    def _items(self, opening: int) -> tuple[list[Node], list[Node]]:
        """Return the comma-separated items in brackets. For a subquery, return no items and its expressions."""
        closing, inner = self._groups[opening]
        if self.word(opening + 1) in _QUERIES:
            return [], inner
        return self._parts(inner, [opening, *self._separators(opening, (",",)), closing]), []

    def _aggregate_arguments(self, opening: int) -> tuple[list[Node], list[Node]]:
        """Return an aggregate's arguments, skipping DISTINCT or ALL, and the expressions of its ORDER BY."""
        closing, inner = self._groups[opening]
        start = opening + (self.word(opening + 1) in ("DISTINCT", "ALL"))
        end = min(self._separators(opening, ("ORDER",)), default=closing)
        commas = [at for at in self._separators(opening, (",",)) if at < end]
        arguments = [node for node in inner if node.first < end]
        return self._parts(arguments, [start, *commas, end]), inner[len(arguments) :]

    def _separators(self, opening: int, words: tuple[str, ...]) -> list[int]:
        """Return the positions of these tokens inside a pair of brackets or a CASE, ignoring nested ones."""
        found: list[int] = []
        index = opening + 1
        while index < self._groups[opening][0]:
            found += [index] if self.words[index] in words else []
            index = self._groups[index][0] + 1 if index in self._groups else index + 1
        return found

    def _parts(self, inner: list[Node], bounds: list[int]) -> list[Node]:
        """Group parsed expressions into one node per item between consecutive separators, such as commas."""
        parts: list[Node] = []
        waiting = inner[::-1]
        for before, last in pairwise(bounds):
            inside: list[Node] = []
            while waiting and waiting[-1].first < last:
                inside.append(waiting.pop())
            if len(inside) == 1 and (inside[0].first, inside[0].last) == (before + 1, last):
                parts += inside
            elif before + 1 < last:
                parts.append(self._node("", before + 1, last, [], others=inside))
        return parts

    def _case(self, index: int) -> Node:
        """Parse a CASE expression, whose operands are its possible results."""
        closing, inner = self._groups[index]
        parts = self._parts(inner, [index, *self._separators(index, ("WHEN", "THEN", "ELSE")), closing])
        values = [part for part in parts if self.words[part.first - 1] in ("THEN", "ELSE")]
        others = [part for part in parts if self.words[part.first - 1] not in ("THEN", "ELSE")]
        return self._node("CASE", index, closing + 1, values, others=others)

    def _call(self, first: int, opening: int) -> Node:
        """Parse a CAST, or a function call with its FILTER, OVER and WITHIN GROUP clauses."""
        closing, inner = self._groups[opening]
        name = fold(self.lexemes[opening - 1].identifier)
        if name == "cast" and (at := self._separators(opening, ("AS",))):
            value, *_ = self._parts(inner, [opening, at[0], closing]) or [
                self._node("", opening, closing, [])
            ]
            return self._node("CAST", first, closing + 1, [value], " ".join(self.words[at[0] + 1 : closing]))
        is_ordered = self.word(opening + 1) not in (*_QUERIES, "FROM") and bool(
            self._separators(opening, ("ORDER",))
        )
        is_aggregate = is_ordered or name.endswith("_agg") or self.word(opening + 1) in ("DISTINCT", "ALL")
        items, others = self._aggregate_arguments(opening) if is_aggregate else self._items(opening)
        if keywords := self._separators(opening, _ARGUMENT_KEYWORDS.get(name, ())):
            name, arguments = self._keyword_arguments(name, opening, keywords)
        else:
            arguments = [self._named(item) for item in items]
        last = closing + 1
        while self.word(last) in ("FILTER", "OVER", "WITHIN"):
            last += 2 if self.words[last] == "WITHIN" else 1
            end, more = self._groups.get(last, (last, []))
            is_filter = self.word(last - 1) == "FILTER" and end > last + 2
            more = self._parts(more, [last + 1, end]) if is_filter else more
            if self.word(last - 1) == "GROUP":  # These are arguments, and no mere sort keys.
                arguments += [("", node.operands[0] if node.operator == "ORDER" else node) for node in more]
            last, others = (
                min(end + 1, len(self.words)),
                others if self.word(last - 1) == "GROUP" else [*others, *more],
            )
        is_builtin = opening == first + 1 or (opening == first + 3 and self.words[first] == "PG_CATALOG")
        operands = [node for _, node in arguments]
        call = self._node(f"{name}()" if is_builtin else "", first, last, operands, others=others)
        call.detail = COLUMN_LIST if self._names_columns(first, last) else ""
        call.children = sorted(call.children, key=lambda child: child.first)
        call.names = tuple(name for name, _ in arguments) if any(name for name, _ in arguments) else ()
        return call

    def _names_columns(self, first: int, last: int) -> bool:
        """Return whether what looks like a call is a table, alias or CTE with the names of its columns."""
        is_cte = self.word(last) == "AS" and self.word(last + 1) in ("(", "NOT", "MATERIALIZED")
        is_alias = self.word(first - 1) == "AS" and self.word(first - 2) in (")", "ORDINALITY")
        is_body = self.word(0) == "CREATE" and not {"MACRO", "FUNCTION"}.isdisjoint(self.words[:5])
        return is_cte or (is_alias and not is_body) or self.word(first - 1) in _DEFINING

    def _named(self, item: Node) -> tuple[str, Node]:
        """Split an argument such as `days => 3` into its name, which may be empty, and its value."""
        if self.word(item.first + 1) in ("=>", ":=") and len(item.children) == 2:
            return fold(self.lexemes[item.first].identifier), item.children[1]
        return "", item

    def _keyword_arguments(
        self, name: str, opening: int, keywords: list[int]
    ) -> tuple[str, list[tuple[str, Node]]]:
        """Parse the arguments of a call such as `substring(s FROM 2)`, and name each after the keyword before it."""
        closing, inner = self._groups[opening]
        parts = self._parts(inner, [opening, *keywords, closing])
        for node in inner:
            node.clause = ""  # This FROM begins no clause.
        if name == "trim":  # As in PostgreSQL, it is a call of a function that takes the characters last.
            return _TRIMS.get(fold(self.words[opening + 1]), name), [("", part) for part in reversed(parts)]
        if name == "extract" and parts and parts[0].operator == "NAME":
            parts[0].operator = "FIELD"
        return name, [(fold(self.words[part.first - 1]).strip("("), part) for part in parts]


def blanked(lexeme: Lexeme) -> str:
    """Normalize a lexeme: a literal becomes a placeholder for its type, and a word is uppercased."""
    if lexeme.kind is Kind.NUMBER:
        return number_class(lexeme.text)
    return "''" if lexeme.kind is Kind.STRING else lexeme.upper or lexeme.text


def number_class(text: str) -> str:
    """Return a placeholder for a number: one for each integer width, one for fractions and one for exponents."""
    if text.isdecimal():
        return "0" * (1 + (len(text) > 9) + (len(text) > 18))
    return "0e0" if "e" in fold(text) else "0.0"


def _split_signs(lexeme: Lexeme) -> list[Lexeme]:
    """Split trailing signs off an operator, as PostgreSQL does: `<-` becomes `<` and `-`."""
    text = lexeme.text
    if lexeme.kind is not Kind.SYMBOL or text[-1] not in "+-" or not _KEEP_SIGN.isdisjoint(text):
        return [lexeme]
    length = max(len(text.rstrip("+-")), 1)
    signs = [Lexeme(Kind.SYMBOL, text[at], lexeme.start + at) for at in range(length, len(text))]
    return [Lexeme(Kind.SYMBOL, text[:length], lexeme.start), *signs]
