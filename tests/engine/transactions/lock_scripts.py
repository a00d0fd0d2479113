"""Each golden script of the lock tests has one lock table, and one command per line:

in S: T            enlist transaction T in session S
T lock r MODE      request a lock, and wait if necessary. Modes: IS, IX, S, SIX, X
T try r MODE       request a lock without waiting
T unlock r [MODE]  release one acquisition or, without a mode, all of them
T end              release all of T's locks
T gives up         withdraw T's waiting request
T overtakes        move T's waiting request ahead in its queue
circle T           find a deadlock cycle that includes T's request
show               list all locks: first the holders, then the waiters with their blockers
"""

from __future__ import annotations

from collections.abc import Iterable

from duckraft.engine.transactions import deadlock
from duckraft.engine.transactions.locks import LockTable, Mode, Request

_SHORT: dict[str, Mode] = dict(zip(("IS", "IX", "S", "SIX", "X"), Mode, strict=True))
_NAMES = {mode: name for name, mode in _SHORT.items()}


class LockScript:
    """A `LockScript` runs commands against a lock table, and describes their outcomes."""

    def __init__(self) -> None:
        self._table = LockTable()

    def run(self, command: str) -> str:
        """Run one command per line, and return their outputs."""
        return "\n".join(self._line(line) for line in command.splitlines())

    def _line(self, line: str) -> str:
        table = self._table
        match line.replace(":", "").split():
            case ["in", session, transaction]:
                table.enlist(transaction, session)
                return "enlisted"
            case [owner, "lock", resource, mode]:
                request = table.request(owner, (resource,), _SHORT[mode])
                return "granted" if request is None else self._waits(request)
            case [owner, "try", resource, mode]:
                return "granted" if table.try_acquire(owner, (resource,), _SHORT[mode]) else "refused"
            case [owner, "unlock", resource]:
                return _describe_granted(table.release(owner, (resource,)))
            case [owner, "unlock", resource, mode]:
                if not table.holds(owner, (resource,), _SHORT[mode]):
                    return "not held"
                return _describe_granted(table.release(owner, (resource,), _SHORT[mode]))
            case [owner, "end"]:
                return _describe_granted(table.release_all(owner))
            case [owner, "gives", "up"]:
                return _describe_granted(table.withdraw(self._request(owner)))
            case [owner, "overtakes"]:
                request = self._request(owner)
                return "granted" if table.overtake(request) else self._waits(request)
            case ["circle", owner]:
                return self._describe_cycle(self._request(owner))
            case ["show"]:
                return self._show()
        raise AssertionError(f"no such command: {line}")

    def _request(self, owner: str) -> Request:
        return next(request for request in self._table.waits_of(owner) if request.owner == owner)

    def _waits(self, request: Request) -> str:
        others = dict.fromkeys(other.owner for other in self._table.blockers(request))
        return f"waits for {', '.join(others)}"

    def _describe_cycle(self, request: Request) -> str:
        cycle = deadlock.find_cycle(self._table, request)
        if cycle is None:
            return "none"
        names = [one.transaction for one in [*cycle, cycle[0]]]
        return f"{' -> '.join(names)}; the youngest is {deadlock.youngest(cycle).transaction}"

    def _show(self) -> str:
        lines = []
        for info in self._table.snapshot():
            how = "has" if info.granted else "wants"
            tail = "" if info.granted else f", after {', '.join(info.blockers)}"
            lines.append(f"{info.owner} {how} {_NAMES[info.mode]} on {info.resource[0]}{tail}")
        return "\n".join(lines) or "nothing"


def _describe_granted(granted: Iterable[Request]) -> str:
    names = [f"{request.owner} has {_NAMES[request.mode]} on {request.resource[0]}" for request in granted]
    return "; ".join(names) or "nobody goes on"
