"""The supervisor's state, as threads see it that read it without its lock. `test_restart.py` tests the restarts."""

import weakref

from duckraft.engine.errors import OperationalError
from duckraft.engine.storage.supervisor import Supervisor


def test_a_thread_that_finds_the_instance_down_also_finds_its_new_generation():
    """Other threads run while the previous failure is freed, because its traceback holds DuckDB's objects."""
    supervisor, seen = Supervisor(), []
    supervisor.restart = lambda: None
    supervisor.report(OperationalError("first"))
    supervisor.wait()
    supervisor.close()
    weakref.finalize(supervisor.last_cause, lambda: seen.append((supervisor.is_down, supervisor.generation)))
    supervisor.report(OperationalError("second"))
    assert seen in ([(False, 1)], [(True, 2)])
