"""A database that follows the archive of another one, can be read, and can take its place."""
