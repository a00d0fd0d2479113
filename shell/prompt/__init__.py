"""This package is the interactive prompt over the interpreter, with completion, syntax highlighting and history."""
