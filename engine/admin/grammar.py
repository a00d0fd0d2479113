"""Admin commands are parsed with the same notation that HELP shows.

    KILL SESSION 'session'                          capitals are keywords; a quoted name is a string
    SHOW SHARD OF table FOR VALUES (value [, …])    a name is an identifier; `value [, …]` are expressions
    PUBLICATION name [, …]                          outside parentheses, a list has identifiers
    SHUTDOWN [WAIT_FOR_CLIENTS]                     brackets mark optional parts
    LOCK RESOURCE 'name' [NOWAIT | TIMEOUT 'time']  a bar separates alternatives
    SHOW COMMITS [LIMIT n]                          `n` is an integer
    HELP [word …]                                   `…` after a name takes all remaining words
    SET CLUSTER name = value                        a name after `=` is a string, a number or a word
    CREATE ALERT name WHEN condition [FOR …]        a name after `WHEN` is an expression, up to the next keyword
    CREATE SOURCE … [AS query]                      so is `query`

A mismatch raises ProgrammingError (42601) at its position, with the grammar as the hint. Commands that end in a query
or have their own parser use only `next_words`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import field

from ..lazy import dataclass
from ..parser.lexer import Kind, Lexeme
from ..parser.words import Words

_TOKEN = re.compile(r"'\w+'|\w+ \[, …\]|[a-z]\w* …|\w+|[^\w\s]")


@dataclass(frozen=True, slots=True)
class _Word:
    """This node matches a literal keyword or symbol."""

    text: str


@dataclass(frozen=True, slots=True)
class _Argument:
    """This node matches an argument.

    `kind` is `string`, `name`, `number`, `value`, `values`, `identifiers`, `expression` or `words`.
    """

    name: str
    kind: str


@dataclass(frozen=True, slots=True)
class _Choice:
    """This node matches one of several sequences. An empty sequence makes it optional."""

    options: tuple[tuple[_Node, ...], ...]


_Node = _Word | _Argument | _Choice


@dataclass(frozen=True, slots=True)
class Arguments:
    """These are the parsed arguments of a statement, keyed by their names in the grammar.

    - `strings` holds `'name'`, `= name` and `WHEN name`, and `numbers` holds `n`.
    - `names` holds the parts of each qualified `name`.
    - `values` holds `name [, …]`, as expression texts or as identifiers folded the way PostgreSQL does.
    - `words` lists the matched keywords and the words of `name …`.
    - `starts` holds the offset of each expression in the statement.
    """

    strings: dict[str, str] = field(default_factory=dict)
    names: dict[str, tuple[str, ...]] = field(default_factory=dict)
    values: dict[str, tuple[str, ...]] = field(default_factory=dict)
    words: list[str] = field(default_factory=list)
    starts: dict[str, int] = field(default_factory=dict)
    numbers: dict[str, int] = field(default_factory=dict)


class Grammar:
    """A `Grammar` parses statements according to a command's notation."""

    def __init__(self, notation: str) -> None:
        self.notation = notation
        self._nodes = _parse_notation(_TOKEN.findall(notation))[0]

    @property
    def name(self) -> str:
        """Return the grammar's leading keywords."""
        words: list[str] = []
        for node in self._nodes:
            if not isinstance(node, _Word) or not node.text.isidentifier():
                break
            words.append(node.text)
        return " ".join(words)

    def parse(self, text: str) -> Arguments:
        """Parse a statement into its arguments. Raises ProgrammingError."""
        words = Words(text, self.notation)
        found = Arguments()
        _match(self._nodes, words, found, text)
        words.finish()
        return found

    def next_words(self, lexemes: Sequence[Lexeme]) -> set[str]:
        """Return the keywords that may follow the lexemes, or an empty set if the lexemes do not match."""
        return _match_prefix(self._nodes, [*lexemes], 0)[1]


_DEPTHS = {"(": 1, "[": 1, "{": 1, ")": -1, "]": -1, "}": -1}
_ARGUMENT_KIND_AFTER = {"=": "value", "WHEN": "expression"}
"""This maps a token to the kind of argument that follows it."""


def _parse_notation(tokens: list[str], closing: str = "") -> tuple[tuple[_Node, ...], list[str]]:
    """Parse the tokens of a command's syntax, such as `[A | B]`, up to the bracket `closing`.

    Return the grammar nodes and the tokens after that bracket.
    """
    options: list[tuple[_Node, ...]] = []
    nodes: list[_Node] = []
    while tokens and tokens[0] != closing:
        token, *tokens = tokens
        if token in ("[", "{"):
            inner, tokens = _parse_notation(tokens, "]" if token == "[" else "}")
            choice = inner[0].options if len(inner) == 1 and isinstance(inner[0], _Choice) else (inner,)
            nodes.append(_Choice((*choice, ()) if token == "[" else choice))
        elif token == "|":
            options.append(tuple(nodes))
            nodes = []
        else:
            before = nodes[-1].text if nodes and isinstance(nodes[-1], _Word) else ""
            is_argument = before in _ARGUMENT_KIND_AFTER and token.islower()
            nodes.append(
                _Argument(token, _ARGUMENT_KIND_AFTER[before]) if is_argument else _node(token, before)
            )
    rest = tokens[1:]
    return ((_Choice((*options, tuple(nodes))),) if options else tuple(nodes)), rest


def _node(token: str, before: str) -> _Node:
    """Convert one token of a command's notation to a grammar node: an argument or a literal word."""
    if token.startswith("'"):
        return _Argument(token.strip("'"), "string")
    if token.endswith("[, …]"):
        return _Argument(token.split()[0], "values" if before == "(" else "identifiers")
    if token.endswith("…"):
        return _Argument(token.split()[0], "words")
    if token == "query":
        return _Argument(token, "expression")
    if token == "n":
        return _Argument(token, "number")
    return _Argument(token, "name") if token.islower() else _Word(token)


def _match(nodes: Sequence[_Node], words: Words, found: Arguments, text: str) -> None:
    """Consume the input that matches `nodes`, and collect its arguments in `found`. Raises ProgrammingError."""
    for index, node in enumerate(nodes):
        match node:
            case _Word(word):
                words.expect(word)
                found.words.append(word)
            case _Argument(name, "string"):
                found.strings[name] = words.string()
            case _Argument(name, "name"):
                found.names[name] = words.qualified_name()
            case _Argument(name, "number"):
                found.numbers[name] = _number(words)
            case _Argument(name, "value"):
                found.strings[name] = words.value()
            case _Argument(name, "expression"):
                found.starts[name] = words.position - 1
                found.strings[name] = _expression(words, _first_words(nodes[index + 1 :]), text)
            case _Argument(name, "values"):
                found.values[name] = _values(words, text)
            case _Argument(name, "identifiers"):
                found.values[name] = _identifiers(words)
            case _Argument():
                while (lexeme := words.next) is not None:
                    found.words.append(lexeme.identifier.upper())
                    words.index += 1
            case _Choice(options):
                _match(_choose_alternative(options, words), words, found, text)


def _number(words: Words) -> int:
    """Consume an integer. Raises ProgrammingError."""
    if words.next is None or re.fullmatch(r"[0-9]{1,18}", words.next.text) is None:
        raise words.error()
    return int(words.value())


def _identifiers(words: Words) -> tuple[str, ...]:
    """Consume a comma-separated list of identifiers. Raises ProgrammingError."""
    found: list[str] = []
    while not found or words.take(","):
        is_quoted = words.next is not None and words.next.kind is Kind.QUOTED
        found.append(words.name() if is_quoted else words.name().lower())
    return tuple(found)


def _choose_alternative(options: Sequence[tuple[_Node, ...]], words: Words) -> tuple[_Node, ...]:
    """Return the alternative that matches the next lexeme. Raises ProgrammingError if there is none."""
    for option in options:
        if not option or _can_start_with(option[0], words.next):
            return option
    raise words.error()


def _can_start_with(node: _Node, lexeme: Lexeme | None) -> bool:
    """Return whether a match of the node can begin with this lexeme."""
    if lexeme is None:
        return False
    match node:
        case _Word(word):
            return (lexeme.upper or lexeme.text) == word
        case _Argument(_, "string"):
            return lexeme.kind is Kind.STRING
        case _Choice(options):
            return any(not option or _can_start_with(option[0], lexeme) for option in options)
    return True


def _first_words(nodes: Sequence[_Node]) -> set[str]:
    """Return the keywords that a match of `nodes` can begin with, allowing for omitted optional parts."""
    found: set[str] = set()
    for node in nodes:
        if isinstance(node, _Word):
            return found | {node.text}
        if isinstance(node, _Choice):
            found |= {word for option in node.options for word in _first_words(option)}
            if () in node.options:
                continue
        return found
    return found


def _end_of_expression(lexemes: Sequence[Lexeme], at: int, closing: set[str]) -> int:
    """Return the index of the first `closing` word from `at` that is outside brackets, or else the end."""
    depth = 0
    while at < len(lexemes) and not (depth == 0 and lexemes[at].upper in closing):
        symbol = lexemes[at].text if lexemes[at].kind is Kind.SYMBOL else ""
        depth += _DEPTHS.get(symbol, 0)
        if depth < 0:
            break
        at += 1
    return at


def _expression(words: Words, closing: set[str], text: str) -> str:
    """Consume an expression up to a `closing` word, and return its text. Raises ProgrammingError."""
    start, end = words.index, _end_of_expression(words.lexemes, words.index, closing)
    words.index = end
    if start == end:
        raise words.error()
    return text[words.lexemes[start].start : words.lexemes[end - 1].end]


def _values(words: Words, text: str) -> tuple[str, ...]:
    """Consume expressions up to the closing parenthesis, and return their texts. Raises ProgrammingError."""
    found: list[str] = []
    depth = 0
    start = None
    while (lexeme := words.next) is not None:
        symbol = lexeme.text if lexeme.kind is Kind.SYMBOL else ""
        if depth == 0 and symbol in (",", ")"):
            if start is None:
                break
            found.append(text[start : lexeme.start].strip())
            start = None
            if symbol == ")":
                return tuple(found)
        else:
            start = lexeme.start if start is None else start
            depth += _DEPTHS.get(symbol, 0)
        words.index += 1
    raise words.error()


def _match_prefix(nodes: Sequence[_Node], lexemes: list[Lexeme], at: int) -> tuple[int | None, set[str]]:
    """Match grammar nodes against a statement's tokens, for completion.

    Return the token index after the match, and the keywords that may come next. The index is None if the tokens do not
    match, or end within the nodes.
    """
    words: set[str] = set()
    for index, node in enumerate(nodes):
        if isinstance(node, _Argument) and node.kind == "expression" and at < len(lexemes):
            at = _end_of_expression(lexemes, at, _first_words(nodes[index + 1 :]))
            continue
        if isinstance(node, _Choice):
            if at == len(lexemes):
                words.update(
                    word for option in node.options for word in _match_prefix(option, lexemes, at)[1]
                )
                if () not in node.options:
                    return None, words
                continue
            option = next(
                (option for option in node.options if not option or _can_start_with(option[0], lexemes[at])),
                None,
            )
            if option is None:
                return None, set()
            after, inner = _match_prefix(option, lexemes, at)
            if after is None:
                return None, inner
            at, words = after, words | inner
            continue
        if at == len(lexemes):
            return None, words | (
                {node.text} if isinstance(node, _Word) and node.text.isidentifier() else set()
            )
        if not _can_start_with(node, lexemes[at]):
            return None, set()
        at += 1
    return at, words
