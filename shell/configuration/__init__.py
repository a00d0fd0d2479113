"""User setup: the configuration file, the startup script, and completion for the system shell."""
