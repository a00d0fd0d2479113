"""The admin commands, one module per family."""
