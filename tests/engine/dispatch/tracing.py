"""`trace` shows which source files a statement passes through, and how often its text is read."""

import sys
from collections import Counter

import duckraft

_TOKENIZERS = ("read_lexemes", "fingerprint")


def trace(session, sql):
    """Run a statement, and return the source files that this thread entered and the parser calls on its text.

    Calls of tokenizers and parsers are counted by function name.
    """
    files, reads, frames = {}, Counter(), set()

    def note(frame, event, _):
        code = frame.f_code
        if event == "call" and code.co_filename.startswith(duckraft.__path__[0]):
            files[code.co_filename.rpartition("/engine/")[2]] = None
            is_reader = code.co_name in _TOKENIZERS or code.co_name.startswith(("parse", "classify"))
            if is_reader and frame not in frames:  # A generator is entered once for each item.
                frames.add(frame)
                reads[code.co_name] += any(
                    isinstance(one, str) and one == sql for one in frame.f_locals.values()
                )

    sys.setprofile(note)
    try:
        session.execute(sql).fetchall()
    finally:
        sys.setprofile(None)
    return list(files), +reads
