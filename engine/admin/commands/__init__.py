"""This package defines the admin commands, with one module per family."""
