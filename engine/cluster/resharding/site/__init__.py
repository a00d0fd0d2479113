"""This package is the part of a resharding task that runs at one site: the metadata group or a replication group."""
