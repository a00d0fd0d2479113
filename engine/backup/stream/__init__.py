"""SUBSCRIBE: the rows that commits change, found by running the archive's log on a private copy of the database."""
