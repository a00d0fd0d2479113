"""This package holds all terminal code: the command line, the interactive shell, scripts and output formats.

`script.py` splits input from the prompt, `-c`, `-f` and standard input into statements and commands, and
`interpreter.py` executes them in order.
"""
