"""These commands pause, resume, reload and shut down the server."""

from __future__ import annotations

from ...access.privileges import Privilege
from ...errors import NotSupportedError
from ...gateway.results.result import Result
from ...gateway.services.server import ServerControl
from ..command import Call, Command

_GROUP = "Server"
_EMBEDDED = "0A000"


def _server(call: Call) -> ServerControl:
    """Return the server's control interface. Raises NotSupportedError in an embedded database."""
    if call.gateway.server is None:
        raise NotSupportedError(
            f"{call.arguments.words[0]} is not supported in an embedded database",
            hint="Start a server: duckraft serve PATH",
        )
    return call.gateway.server


def _pause(call: Call) -> Result:
    """Run PAUSE, which makes the server queue new statements while running ones finish."""
    _server(call).pause()
    return Result((), "PAUSE")


def _resume(call: Call) -> Result:
    """Run RESUME, which lets the server run the statements that PAUSE has queued."""
    _server(call).resume()
    return Result((), "RESUME")


def _reload(call: Call) -> Result:
    """Run RELOAD, which rereads the files in the server's options, such as certificates."""
    _server(call).reload()
    return Result((), "RELOAD")


def _shutdown(call: Call) -> Result:
    """Run SHUTDOWN, which stops the server, optionally once all clients have disconnected."""
    _server(call).shutdown(wait_for_clients="WAIT_FOR_CLIENTS" in call.arguments.words)
    return Result((), "SHUTDOWN")


COMMANDS = (
    Command(
        "PAUSE",
        "Let running statements finish and queue new ones until `RESUME`.",
        "PAUSE",
        _GROUP,
        Privilege.OPERATE,
        _pause,
        refused=_EMBEDDED,
    ),
    Command(
        "RESUME",
        "Run the statements queued by `PAUSE`.",
        "RESUME",
        _GROUP,
        Privilege.OPERATE,
        _resume,
        refused=_EMBEDDED,
    ),
    Command(
        "RELOAD",
        "Reload files named in the server options, such as certificates.",
        "RELOAD",
        _GROUP,
        Privilege.OPERATE,
        _reload,
        refused=_EMBEDDED,
    ),
    Command(
        "SHUTDOWN [WAIT_FOR_CLIENTS]",
        "Stop the server: reject new clients, then wait for running statements or for all clients to "
        "disconnect.",
        "SHUTDOWN WAIT_FOR_CLIENTS",
        _GROUP,
        Privilege.OPERATE,
        _shutdown,
        refused=_EMBEDDED,
    ),
)
