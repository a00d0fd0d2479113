r"""`\copy` and `.import` use local files even if the database is on a server."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import TYPE_CHECKING

from duckraft.engine.errors import Error, Notice
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, Lexeme, kind_of_file, outermost, significant
from duckraft.engine.types import Column, quote_identifier, quote_string

from ..destination import STANDARD_OUTPUT, Destination
from ..exceptions import CommandError
from ..runtime import run_cancellable
from .command import ArgumentStyle, Command, Group, Names, always

if TYPE_CHECKING:
    from duckraft.engine.api import Session
    from duckraft.engine.data_api import Sample
    from duckraft.proxy.client import RemoteSession

    from ..interpreter import Interpreter
    from ..local_rows import LocalFile

_USAGE = "usage: \\copy TABLE FROM FILE [(OPTIONS)], or \\copy TABLE TO FILE, or \\copy (QUERY) TO FILE"
_BATCH_ROWS = 5000
_BATCH_CHARACTERS = 1 << 20
"""A character takes at most twelve bytes on the wire, and a server accepts lines of 16 MB."""
_INPUT = "/dev/stdin"
_NO_TABLE = "42P01"
_STREAMS = ("|", _INPUT)


@dataclass(frozen=True, slots=True)
class Copy:
    r"""A `Copy` is a parsed `\copy` command.

    `subject` is a table with an optional column list, or a parenthesized query. `target` is a file, or `|` and a
    program.
    """

    subject: str
    into_table: bool
    target: str
    options: str

    @property
    def query(self) -> str:
        r"""Return the SQL for the rows of a `\copy`: its own query, or a SELECT of its table's columns."""
        if self.subject.startswith("("):
            return self.subject[1:-1]
        columns = self.subject[len(self.table) + 1 :]
        return f"SELECT {columns.rstrip(' )') or '*'} FROM {self.table}"

    @property
    def table(self) -> str:
        """Return the table's name as written, without the column list."""
        end = next((lexeme.start for lexeme in significant(self.subject) if lexeme.text == "("), None)
        return self.subject[:end]


def parse_copy(line: str) -> Copy:
    r"""Parse the arguments of `\copy`. Raises CommandError."""
    lexemes = significant(line)
    for at in outermost(lexemes):
        lexeme = lexemes[at]
        if at and lexeme.upper in ("FROM", "TO") and at + 1 < len(lexemes):
            target, end = _target(line, lexemes[at + 1 :])
            options = line[end:].strip()
            if options.upper().startswith("WITH"):
                options = options[4:].strip()
            return Copy(line[: lexeme.start].strip(), lexeme.upper == "FROM", target, options)
    raise CommandError(_USAGE)


def _target(line: str, lexemes: list[Lexeme]) -> tuple[str, int]:
    """Parse the file or program at the start of `lexemes`, and return it with its end offset in `line`."""
    first = lexemes[0]
    if first.upper == "PROGRAM" and len(lexemes) > 1 and lexemes[1].kind is Kind.STRING:
        return "|" + _unquoted(lexemes[1]), lexemes[1].end
    if first.kind is Kind.STRING:
        return _unquoted(first), first.end
    word = line[first.start :].split(maxsplit=1)[0]
    standard = {"STDIN": _INPUT, "STDOUT": STANDARD_OUTPUT}
    return standard.get(word.upper(), word), first.start + len(word)


def _unquoted(string: Lexeme) -> str:
    """Return the value of a single-quoted SQL string literal."""
    return string.text[1:-1].replace("''", "'")


def _copy(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\copy`: as COPY in an embedded database, or by moving rows between a local file and the server."""
    copy = parse_copy(words[0])
    if copy.target == _INPUT and shell.source.name == "<stdin>":
        raise CommandError("\\copy: cannot read rows from standard input while the script is read from it")
    with _local_path(copy) as path:
        if copy.into_table and copy.target.startswith(_STREAMS) and not Path(path).stat().st_size:
            shell.output.notice("COPY 0")  # DuckDB would treat empty input as a corrupt file.
            return
        if not isinstance(shell.place, str):
            direction = "FROM" if copy.into_table else "TO"
            shell.execute(f"COPY {copy.subject} {direction} {quote_string(path)} {copy.options}")
            return
        counts: list[int] = []
        work = _upload if copy.into_table else _download
        run_cancellable(lambda: counts.append(work(shell, copy, path)), shell.session.cancel)
    if not shell.settings.quiet:
        shell.output.notice(f"COPY {counts[0]}")


@contextmanager
def _local_path(copy: Copy) -> Iterator[str]:
    """Yield the path to read or write, running a program or buffering standard input as needed."""
    if copy.into_table and copy.target.startswith(_STREAMS):
        # DuckDB samples a file before reading it, but a pipe can be read only once.
        with NamedTemporaryFile() as file:
            if copy.target == _INPUT:
                if sys.stdin.isatty():
                    sys.stderr.write("Enter the rows as CSV. End with Ctrl-D on a line by itself.\n")
                    file.write(sys.stdin.buffer.read())  # This stops at one Ctrl-D; `copyfileobj` needs two.
                else:
                    shutil.copyfileobj(sys.stdin.buffer, file)
                file.flush()
            else:
                done = subprocess.run(copy.target[1:], shell=True, stdout=file, check=False)
                if done.returncode:
                    raise CommandError(
                        f"\\copy: program exited with code {done.returncode}; nothing was copied"
                    )
            yield file.name
    elif copy.target.startswith("|"):
        destination = Destination(copy.target)
        try:
            yield destination.path
        finally:
            destination.close()
    else:
        yield str(Path(copy.target).expanduser())


def _download(shell: Interpreter, copy: Copy, path: str) -> int:
    """Write a server's rows to a local file, and return their count."""
    from duckraft.engine.data_api import write_file

    result = shell.session.execute(copy.query)
    try:
        schema = result.fetch_record_batch().schema
        return write_file(schema, result.batches(), path, copy.options)
    finally:
        result.close()


def _upload(shell: Interpreter, copy: Copy, path: str) -> int:
    """Insert a local file's rows into a server's table atomically, and return their count."""
    from ..local_rows import LocalFile

    session, file = shell.session, LocalFile(path, copy.options)
    columns = session.execute(f"{copy.query} LIMIT 0").columns
    names = ", ".join(quote_identifier(column.name) for column in columns)
    head = f"INSERT INTO {copy.table} ({names}) "
    # The text of a VARIANT does not preserve its type.
    insert = _insert_values if any("VARIANT" in column.type for column in columns) else _insert_texts
    begins = not session.in_transaction
    if begins:
        session.execute("BEGIN")
    try:
        count = insert(session, head, columns, file)
    except BaseException:
        if begins and not session.closed:
            session.execute("ROLLBACK")
        raise
    if begins:
        session.execute("COMMIT")
    for notice in file.notices:
        shell.output.warn(notice)
    return count


def _insert_texts(
    session: Session | RemoteSession, head: str, columns: Sequence[Column], file: LocalFile
) -> int:
    """Insert a local file's rows into a table, and return their count.

    Each batch is sent as one JSON parameter, which is forty times faster than one parameter per value.
    """
    values = ", ".join(f"CAST(texts[{at}] AS {column.type})" for at, column in enumerate(columns, 1))
    insert = f"{head}SELECT {values} FROM (SELECT unnest(CAST(CAST(? AS JSON) AS VARCHAR[][])) AS texts)"
    return sum(
        session.execute(insert, [f"[{','.join(rows)}]"]).rowcount
        for rows in file.texts(columns, _BATCH_CHARACTERS)
    )


def _insert_values(
    session: Session | RemoteSession, head: str, columns: Sequence[Column], file: LocalFile
) -> int:
    """Insert a file's rows in batches, with one parameter per value, and return their count."""
    from duckraft.engine.api import run_many

    insert = f"{head}VALUES ({', '.join('?' * len(columns))})"
    return sum(run_many(session, insert, rows) for rows in file.rows(columns, _BATCH_ROWS))


def _import(shell: Interpreter, words: list[str]) -> None:
    """Run `.import`: load a local file into a table, first creating a missing table from the file's columns."""
    from duckraft.engine.data_api import lines_above_header, spaced_delimiter, take_sample

    from ..local_rows import LocalFile

    file, table = words
    path = Path(file).expanduser()
    is_csv = kind_of_file(file) != "json" and not file.startswith("|") and path.suffix.lower() != ".parquet"
    sample = take_sample(path) if is_csv else None
    delimiter = None if sample is None else spaced_delimiter(sample)
    if sample is not None and delimiter is not None:  # The header is found as in any other file.
        sample = sample.replaced(delimiter, delimiter[0])
    try:
        with closing(shell.session.execute(f"FROM {table} LIMIT 0")) as result:
            columns: Sequence[Column] = result.columns
    except Error as error:
        if error.sqlstate != _NO_TABLE or file.startswith("|"):
            raise
        skip = 0 if sample is None else lines_above_header(sample)
        columns = LocalFile(str(path)).columns(None if sample is None else skip, delimiter)
        defined = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in columns)
        shell.execute(f"CREATE TABLE {table} ({defined})")
    listed, options = (
        ("", "")
        if sample is None
        else _clauses_from_header(shell, sample, [column.name for column in columns], delimiter)
    )
    _copy(shell, [f"{table}{listed} FROM {quote_string(file)}{options}"])


def _clauses_from_header(
    shell: Interpreter, sample: Sample, columns: Sequence[str], delimiter: str | None
) -> tuple[str, str]:
    """Return the SQL column list and options that make COPY load a CSV file by the names in its header.

    `delimiter` is None if DuckDB can detect it. Raises CommandError for an unknown or repeated column name.
    """
    from duckraft.engine.data_api import find_header, manual_format_options

    name, listed, options = Path(sample.path).name, "", ["SKIP_BLANK_LINES"]
    options += [f"DELIMITER {quote_string(delimiter)}"] if delimiter and len(columns) > 1 else []
    if (header := find_header(sample, columns)) is not None:
        options += ["HEADER", *([f"SKIP {header.skip}"] if header.skip else [])]
        options += [manual_format_options(sample, delimiter and delimiter[0])] if header.padding else []
        if header.skip:
            shell.output.warn(Notice(f"{name}: skipped the lines above the header in line {header.skip + 1}"))
        if not header.is_in_order(columns):
            for field, column in zip(header.names, header.columns, strict=True):
                if column is None or header.columns.count(column) > 1:
                    problem = "is not in the table" if column is None else "occurs twice"
                    raise CommandError(
                        f'{name}, line {header.skip + 1}: column "{field}" {problem}; correct the header, or use '
                        "\\copy to load by position"
                    )
            listed = f" ({', '.join(map(quote_identifier, filter(None, header.columns)))})"
    return listed, f" ({', '.join(options)})"


COMMANDS = (
    Command(
        name="\\copy",
        arguments="TABLE|(QUERY) ...",
        group=Group.FILES,
        help="Copy a client-side file into a table, or rows to a client-side file.",
        details="\\copy TABLE [(COLUMNS)] FROM FILE [(OPTIONS)]\n\\copy TABLE|(QUERY) TO FILE [(OPTIONS)]\n"
        "FILE may be PROGRAM 'command', STDIN or STDOUT. The options are those of COPY.",
        example="\\copy flights TO flights.csv",
        reading=ArgumentStyle.LINE,
        leaves_database=True,
        run=_copy,
        complete=always(Names.TABLES),
    ),
    Command(
        name=".import",
        arguments="FILE TABLE",
        group=Group.FILES,
        help="Import a client-side file into a table, creating the table if needed.",
        example=".import flights.csv flights",
        leaves_database=True,
        run=_import,
        complete=lambda _, words: (Names.FILES, Names.TABLES, ())[min(len(words), 2)],
    ),
)
