"""The shell comprises all terminal code: the command line, the interactive prompt, scripts and output formats.

`script.py` splits input from the prompt, `-c`, `-f` and standard input into statements and commands, and
`interpreter.py` executes them in order.
"""
