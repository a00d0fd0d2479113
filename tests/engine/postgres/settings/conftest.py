"""PostgreSQL's settings are tested through a client of its protocol, without the socket."""

from tests.proxy.postgres.statements.conftest import client as client
from tests.proxy.postgres.statements.conftest import database as database
