"""Some of these tests need replication groups."""

from tests.engine.cluster.distributed.conftest import groups as groups
