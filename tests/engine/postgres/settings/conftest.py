"""PostgreSQL's settings are tested through a wire protocol client that needs no socket."""

from tests.proxy.postgres.statements.conftest import client as client
from tests.proxy.postgres.statements.conftest import database as database
