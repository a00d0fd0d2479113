"""The interactive prompt, with completion, syntax highlighting and history, on top of the interpreter."""
