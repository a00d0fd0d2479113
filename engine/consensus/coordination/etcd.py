"""The coordination store (`store.py`) can be backed by etcd 3.4 or later, for sites that already run it.

All keys are under a namespace, so that several clusters and other programs can share one etcd. TTLs are whole seconds,
and etcd enforces a minimum of about its election timeout.

`etcd_watch.py` implements watches, and `etcd_gateway.py` handles HTTP and the choice of endpoints.
"""

from __future__ import annotations

import math
import ssl
from base64 import b64encode
from collections.abc import Mapping, Sequence
from typing import Any

from .etcd_gateway import Gateway, Login
from .etcd_responses import Code, RefusedError, translate_error
from .etcd_watch import Watches, entry_of, revision_of
from .store import (
    TIMEOUT_S,
    Aspect,
    Compare,
    Delete,
    Get,
    KeyValue,
    Lease,
    Listing,
    Operation,
    Outcome,
    Put,
    Relation,
    Response,
    Store,
    Transaction,
    Watch,
    check_key,
    check_transaction,
    check_ttl,
    lease_expired_error,
    prefix_end,
)

NAMESPACE = b"duckraft/"

_TARGETS = {
    Aspect.CREATE_REVISION: ("CREATE", "create_revision"),
    Aspect.MOD_REVISION: ("MOD", "mod_revision"),
    Aspect.VERSION: ("VERSION", "version"),
    Aspect.VALUE: ("VALUE", "value"),
}
_RESULTS = {
    Relation.EQUAL: "EQUAL",
    Relation.NOT_EQUAL: "NOT_EQUAL",
    Relation.LESS: "LESS",
    Relation.GREATER: "GREATER",
}


class EtcdStore(Store):
    """An `EtcdStore` keeps its keys in an etcd cluster, to which it connects on first use.

    `endpoints` are the `http://host:port` or `https://…` URLs of its members; other URLs raise ProgrammingError. `tls`
    overrides the system's TLS defaults, and `login` is needed if etcd requires authentication.
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        *,
        namespace: bytes = NAMESPACE,
        tls: ssl.SSLContext | None = None,
        login: Login | None = None,
    ) -> None:
        self._gateway = Gateway(endpoints, tls, login)
        self._namespace = namespace
        self._watches = Watches(self._gateway)

    def get(self, key: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KeyValue | None:
        """Read a key's entry from etcd, or return None if it is absent. A `serializable` read may be stale."""
        check_key(key)
        body = {**self._range(key, prefix=False), "serializable": serializable}
        entries = self._entries(self._call("kv/range", body, repeatable=True, timeout_s=timeout_s))
        return entries[0] if entries else None

    def list(self, prefix: bytes, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Listing:
        """Return etcd's entries under a prefix, with the revision at which they were read."""
        body = {**self._range(prefix, prefix=True), "serializable": serializable}
        answer = self._call("kv/range", body, repeatable=True, timeout_s=timeout_s)
        return Listing(revision_of(answer), self._entries(answer))

    def commit(self, transaction: Transaction, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        """Run a compare-and-set transaction in etcd and return its outcome. A write in doubt is not retried."""
        check_transaction(transaction)
        both = (*transaction.then, *transaction.otherwise)
        body = {
            "compare": [self._compare(each) for each in transaction.compare],
            "success": [self._operation(each) for each in transaction.then],
            "failure": [self._operation(each) for each in transaction.otherwise],
        }
        only_reads = all(isinstance(each, Get) for each in both)
        lease = next((each.lease for each in both if isinstance(each, Put) and each.lease), 0)
        answer = self._call("kv/txn", body, repeatable=only_reads, timeout_s=timeout_s, lease=lease)
        responses = tuple(self._response(each) for each in answer.get("responses", ()))
        return Outcome(answer.get("succeeded", False), revision_of(answer), responses)

    def grant(self, ttl_s: float, *, timeout_s: float = TIMEOUT_S) -> Lease:
        """Create and return an etcd lease, with its TTL rounded up to whole seconds."""
        check_ttl(ttl_s)
        # A retry is harmless, because an orphaned lease expires by itself.
        answer = self._call("lease/grant", {"TTL": math.ceil(ttl_s)}, repeatable=True, timeout_s=timeout_s)
        return Lease(int(answer["ID"]), float(answer["TTL"]))

    def keep_alive(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """Renew an etcd lease for its full TTL. Raises LeaseExpiredError if it has ended."""
        answer = self._call("lease/keepalive", {"ID": lease}, repeatable=True, timeout_s=timeout_s)
        # For an expired lease, etcd answers without a TTL.
        if not int(answer["result"].get("TTL", 0)):
            raise lease_expired_error(lease)

    def revoke(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """End an etcd lease, which deletes its keys. A lease that has already ended is ignored."""
        try:
            self._gateway.call("/v3/lease/revoke", {"ID": lease}, repeatable=True, timeout_s=timeout_s)
        except RefusedError as error:
            if error.code != Code.NOT_FOUND:
                raise translate_error(error) from None

    def watch(self, prefix: bytes, from_revision: int) -> Watch:
        """Start and return a watch on etcd's changes under a prefix, from a revision on."""
        return self._watches.begin(self._namespace, self._range(prefix, prefix=True), from_revision)

    def close(self) -> None:
        """Close the connections to etcd and end all watches."""
        self._gateway.close()
        self._watches.close()

    def _call(
        self, path: str, body: Mapping[str, Any], *, repeatable: bool, timeout_s: float, lease: int = 0
    ) -> Any:
        """Call etcd and return its response, raising only duckraft's errors.

        NOT_FOUND means that `lease` has expired.
        """
        try:
            return self._gateway.call(f"/v3/{path}", body, repeatable=repeatable, timeout_s=timeout_s)
        except RefusedError as error:
            if error.code == Code.NOT_FOUND and lease:
                raise lease_expired_error(lease) from None
            raise translate_error(error) from None

    def _range(self, key: bytes, *, prefix: bool) -> dict[str, Any]:
        """Return the fields of an etcd request that select one key, or a whole prefix, in the namespace."""
        start = self._namespace + key
        if not prefix:
            return {"key": _base64(start)}
        # A range that begins or ends with a zero byte is etcd's way to say: all keys from here on.
        return {"key": _base64(start or b"\0"), "range_end": _base64(prefix_end(start) or b"\0")}

    def _compare(self, compare: Compare) -> dict[str, Any]:
        """Convert a transaction's condition to etcd's JSON form."""
        target, name = _TARGETS[compare.aspect]
        operand = compare.operand
        return {
            "key": _base64(self._namespace + compare.key),
            "target": target,
            "result": _RESULTS[compare.relation],
            name: _base64(operand) if isinstance(operand, bytes) else operand,
        }

    def _operation(self, operation: Operation) -> dict[str, Any]:
        """Convert a Put, Delete or Get to the JSON request for an etcd transaction."""
        match operation:
            case Put(key, value, lease):
                put = {"key": _base64(self._namespace + key), "value": _base64(value), "lease": lease}
                return {"request_put": put}
            case Delete(key, prefix):
                return {"request_delete_range": self._range(key, prefix=prefix)}
            case Get(key, prefix):
                return {"request_range": self._range(key, prefix=prefix)}

    def _response(self, response: Mapping[str, Any]) -> Response:
        """Convert etcd's answer to one operation into a `Response`: the entries read, or the number deleted."""
        if "response_range" in response:
            return Response(entries=self._entries(response["response_range"]))
        return Response(deleted=int(response.get("response_delete_range", {}).get("deleted", 0)))

    def _entries(self, answer: Mapping[str, Any]) -> tuple[KeyValue, ...]:
        """Decode the entries of an etcd range response, removing the namespace from their keys."""
        return tuple(entry_of(each, self._namespace) for each in answer.get("kvs", ()))


def _base64(data: bytes) -> str:
    """Encode bytes as base64, as etcd's JSON API requires."""
    return b64encode(data).decode()
