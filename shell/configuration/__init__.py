"""User setup consists of the configuration file, the startup script and system shell completion."""
