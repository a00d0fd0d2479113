"""This package handles user setup: the configuration file, the startup script and system shell completion."""
