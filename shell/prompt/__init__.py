"""The interactive prompt wraps the interpreter with completion, syntax highlighting and history."""
