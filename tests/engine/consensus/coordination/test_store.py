"""Every store satisfies the contract of `store.py`."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.consensus.coordination.store import (
    KEY_BYTES_MAX,
    OPERATIONS_MAX,
    TRANSACTION_BYTES_MAX,
    Aspect,
    Compare,
    Delete,
    Event,
    Get,
    KeyValue,
    Put,
    Relation,
    Response,
    Store,
    Transaction,
    absent,
    prefix_end,
    unchanged,
)
from duckraft.engine.errors import CompactedError, LeaseExpiredError, ProgrammingError
from tests.engine.consensus.coordination.subjects import Subject, delete, next_change
from tests.support.waiting import TIMEOUT_S, until

ALL_BYTES = bytes(range(256))


def present(store: Store, key: bytes) -> KeyValue:
    """Return the entry of a key that must exist."""
    entry = store.get(key)
    assert entry is not None
    return entry


def revision(store: Store) -> int:
    """Return the store's current revision."""
    return store.list(b"").revision


def test_a_key_reports_its_creation_and_modification_revisions(store: Store, prefix: bytes) -> None:
    assert store.get(prefix) is None
    first = store.put(prefix, b"1")
    assert store.get(prefix) == KeyValue(prefix, b"1", first, first, 1)
    second = store.put(prefix, b"2")
    assert second > first
    assert store.get(prefix) == KeyValue(prefix, b"2", first, second, 2)


def test_a_recreated_key_starts_over(store: Store, prefix: bytes) -> None:
    store.put(prefix, b"1")
    assert delete(store, prefix)
    assert store.get(prefix) is None
    again = store.put(prefix, b"2")
    assert store.get(prefix) == KeyValue(prefix, b"2", again, again, 1)


def test_a_no_op_creates_no_revision(store: Store, prefix: bytes) -> None:
    before = store.put(prefix, b"")
    assert not delete(store, prefix + b"none")
    outcome = store.commit(Transaction((absent(prefix),), then=(Put(prefix, b"x"),)))
    assert not outcome.succeeded
    assert outcome.revision == before
    assert revision(store) == before


def test_a_listing_has_the_keys_under_the_prefix_in_order(store: Store, prefix: bytes) -> None:
    inside = [prefix + b"a", prefix + b"a\x00", prefix + b"a\xff", prefix + b"a\xff\xff"]
    outside = [prefix, prefix + b"A", prefix + b"b"]
    last = 0
    for key in [*inside[::-1], *outside]:
        last = store.put(key, key)
    listing = store.list(prefix + b"a")
    assert [entry.key for entry in listing.entries] == inside
    assert [entry.value for entry in listing.entries] == inside
    assert listing.revision == last
    assert store.list(prefix + b"c").entries == ()
    assert {*inside, *outside} <= {entry.key for entry in store.list(b"").entries}


def test_keys_at_the_very_end_are_listed(store: Store) -> None:
    store.put(b"\xff\xff\x01", b"")
    assert [entry.key for entry in store.list(b"\xff\xff").entries] == [b"\xff\xff\x01"]
    assert store.commit(Transaction(then=(Delete(b"\xff", prefix=True),))).responses[0].deleted == 1


def test_keys_and_values_are_any_bytes(store: Store, prefix: bytes) -> None:
    store.put(prefix + ALL_BYTES, ALL_BYTES)
    assert present(store, prefix + ALL_BYTES).value == ALL_BYTES
    assert store.list(prefix).entries[0].key == prefix + ALL_BYTES


def test_a_read_may_allow_stale_results(store: Store, prefix: bytes) -> None:
    store.put(prefix, b"1")
    entries = store.list(prefix).entries  # This brings the replica up to date.
    assert store.list(prefix, serializable=True).entries == entries == (store.get(prefix, serializable=True),)


@pytest.mark.parametrize("aspect", [Aspect.CREATE_REVISION, Aspect.MOD_REVISION, Aspect.VERSION])
@pytest.mark.parametrize(
    ("relation", "below", "same", "above"),
    [
        (Relation.EQUAL, False, True, False),
        (Relation.NOT_EQUAL, True, False, True),
        (Relation.LESS, False, False, True),
        (Relation.GREATER, True, False, False),
    ],
)
def test_numbers_of_a_key_are_compared(
    store: Store,
    prefix: bytes,
    aspect: Aspect,
    relation: Relation,
    below: bool,
    same: bool,
    above: bool,
) -> None:
    store.put(prefix, b"1")
    store.put(prefix, b"2")
    entry = present(store, prefix)
    is_now = {
        Aspect.CREATE_REVISION: entry.create_revision,
        Aspect.MOD_REVISION: entry.mod_revision,
        Aspect.VERSION: entry.version,
    }[aspect]
    for operand, expected in [(is_now - 1, below), (is_now, same), (is_now + 1, above)]:
        compare = Compare(prefix, aspect, relation, operand)
        assert store.commit(Transaction((compare,))).succeeded is expected


@pytest.mark.parametrize(
    ("relation", "operand", "expected"),
    [
        (Relation.EQUAL, b"m", True),
        (Relation.EQUAL, b"m\x00", False),
        (Relation.NOT_EQUAL, b"m", False),
        (Relation.NOT_EQUAL, b"", True),
        (Relation.LESS, b"m\x00", True),
        (Relation.LESS, b"m", False),
        (Relation.GREATER, b"l\xff", True),
        (Relation.GREATER, b"m", False),
    ],
)
def test_values_are_compared_as_bytes(
    store: Store, prefix: bytes, relation: Relation, operand: bytes, expected: bool
) -> None:
    store.put(prefix, b"m")
    compare = Compare(prefix, Aspect.VALUE, relation, operand)
    assert store.commit(Transaction((compare,))).succeeded is expected


@pytest.mark.parametrize("relation", Relation)
def test_value_comparisons_fail_for_a_missing_key(store: Store, prefix: bytes, relation: Relation) -> None:
    compare = Compare(prefix, Aspect.VALUE, relation, b"x")
    assert not store.commit(Transaction((compare,))).succeeded


@pytest.mark.parametrize("aspect", [Aspect.CREATE_REVISION, Aspect.MOD_REVISION, Aspect.VERSION])
def test_a_missing_key_compares_as_zero(store: Store, prefix: bytes, aspect: Aspect) -> None:
    assert store.commit(Transaction((Compare(prefix, aspect, Relation.EQUAL, 0),))).succeeded


def test_all_comparisons_must_hold(store: Store, prefix: bytes) -> None:
    store.put(prefix, b"")
    both = (absent(prefix + b"none"), absent(prefix))
    outcome = store.commit(Transaction(both, (Put(prefix + b"a", b""),), (Put(prefix + b"b", b""),)))
    assert not outcome.succeeded
    assert [entry.key for entry in store.list(prefix).entries] == [prefix, prefix + b"b"]


def test_operations_see_the_effects_of_earlier_ones(store: Store, prefix: bytes) -> None:
    a, b, c = (prefix + name for name in (b"a", b"b", b"c"))
    store.put(a, b"old")
    store.put(b, b"old")
    outcome = store.commit(
        Transaction(
            then=(Get(a), Put(a, b"new"), Get(a), Put(c, b"new"), Delete(b), Get(prefix, prefix=True), Get(b))
        )
    )
    assert outcome.succeeded
    values = [[entry.value for entry in response.entries] for response in outcome.responses]
    assert values == [[b"old"], [], [b"new"], [], [], [b"new", b"new"], []]
    assert [response.deleted for response in outcome.responses] == [0, 0, 0, 0, 1, 0, 0]
    assert present(store, a).mod_revision == present(store, c).mod_revision == outcome.revision


def test_a_prefix_is_deleted_as_a_whole(store: Store, prefix: bytes) -> None:
    for name in (b"a1", b"a2", b"b"):
        store.put(prefix + name, b"")
    outcome = store.commit(Transaction(then=(Delete(prefix + b"a", prefix=True),)))
    assert outcome.responses == (Response(deleted=2),)
    assert [entry.key for entry in store.list(prefix).entries] == [prefix + b"b"]


def test_no_concurrent_increment_is_lost(subject: Subject, prefix: bytes) -> None:
    def count(store: Store) -> None:
        for _ in range(5):
            while True:
                entry = store.get(prefix)
                condition = absent(prefix) if entry is None else unchanged(entry)
                after = 1 if entry is None else int(entry.value) + 1
                if store.commit(Transaction((condition,), (Put(prefix, b"%d" % after),))).succeeded:
                    break

    with ThreadPoolExecutor(4) as threads:
        for each in [threads.submit(count, store) for store in (subject.store, subject.other) * 2]:
            each.result(TIMEOUT_S)
    assert present(subject.store, prefix).value == b"20"


def test_one_client_reads_anothers_writes(subject: Subject, prefix: bytes) -> None:
    for number in range(20):
        subject.store.put(prefix, b"%d" % number)
        assert present(subject.other, prefix).value == b"%d" % number


def test_a_key_is_deleted_with_its_lease(store: Store, prefix: bytes) -> None:
    lease = store.grant(60)
    assert lease.ttl_s >= 60
    for name in (b"a", b"b"):
        store.put(prefix + name, b"", lease.id)
    last = store.put(prefix + b"c", b"")
    assert present(store, prefix + b"a").lease == lease.id
    with store.watch(prefix, last + 1) as watch:
        store.revoke(lease.id)
        events = next_change(watch).events
    assert [(event.entry.key, event.deleted) for event in events] == [
        (prefix + b"a", True),
        (prefix + b"b", True),
    ]
    assert [entry.key for entry in store.list(prefix).entries] == [prefix + b"c"]
    store.revoke(lease.id)


def test_a_key_that_is_put_without_its_lease_survives_it(store: Store, prefix: bytes) -> None:
    first, second = store.grant(60), store.grant(60)
    for name in (b"freed", b"moved", b"deleted"):
        store.put(prefix + name, b"", first.id)
    store.put(prefix + b"freed", b"")
    store.put(prefix + b"moved", b"", second.id)
    delete(store, prefix + b"deleted")
    store.put(prefix + b"deleted", b"")
    store.revoke(first.id)
    names = [prefix + name for name in (b"deleted", b"freed", b"moved")]
    assert [entry.key for entry in store.list(prefix).entries] == names
    store.revoke(second.id)
    assert [entry.key for entry in store.list(prefix).entries] == names[:2]


def test_a_put_with_an_expired_lease_fails(store: Store, prefix: bytes) -> None:
    lease = store.grant(60)
    store.revoke(lease.id)
    with pytest.raises(LeaseExpiredError):
        store.commit(Transaction(then=(Put(prefix + b"a", b""), Put(prefix + b"b", b"", lease.id))))
    assert store.list(prefix).entries == ()
    with pytest.raises(LeaseExpiredError):
        store.keep_alive(lease.id)


@pytest.mark.slow
def test_a_lease_expires_without_renewal(subject: Subject, prefix: bytes) -> None:
    def only_the_other_ends() -> bool:
        try:
            return _outlives_another(subject.store, subject.ttl_s, prefix)
        except LeaseExpiredError:
            return False  # This process was held up for longer than a lease lives.

    until(only_the_other_ends)


def _outlives_another(store: Store, ttl_s: float, prefix: bytes) -> bool:
    """Return whether a renewed lease still exists after an unrenewed one has expired."""
    kept, left = store.grant(ttl_s), store.grant(ttl_s)
    store.put(prefix + b"kept", b"", kept.id)
    last = store.put(prefix + b"left", b"", left.id)
    with store.watch(prefix + b"left", last + 1) as watch:
        change = None
        while change is None:
            store.keep_alive(kept.id)
            change = watch.poll(kept.ttl_s / 4)
    assert [event.deleted for event in change.events] == [True]
    with pytest.raises(LeaseExpiredError):
        store.keep_alive(left.id)
    is_there = [entry.key for entry in store.list(prefix).entries] == [prefix + b"kept"]
    store.revoke(kept.id)
    return is_there


def test_a_watch_reports_past_and_future_changes(subject: Subject, prefix: bytes) -> None:
    store = subject.store
    first = store.put(prefix + b"a", b"1")
    store.put(b"elsewhere", b"")
    second = store.put(prefix + b"a", b"2")
    with subject.other.watch(prefix, first) as watch:
        assert next_change(watch).events == (Event(KeyValue(prefix + b"a", b"1", first, first, 1)),)
        assert next_change(watch).events == (Event(KeyValue(prefix + b"a", b"2", first, second, 2)),)
        assert watch.poll(0.01) is None
        store.put(b"elsewhere", b"")
        delete(store, prefix + b"a")
        change = next_change(watch)
        assert change.events == (Event(KeyValue(prefix + b"a", b"", 0, change.revision, 0), deleted=True),)
        third = store.put(prefix + b"b", b"3")
        assert next_change(watch).revision == third


def test_a_watch_reports_a_transaction_atomically(store: Store, prefix: bytes) -> None:
    a, b, c = (prefix + name for name in (b"a", b"b", b"c"))
    last = store.put(c, b"")
    with store.watch(prefix, last + 1) as watch:
        outcome = store.commit(Transaction(then=(Put(b, b"1"), Put(a, b"2"), Delete(c))))
        change = next_change(watch)
    assert change.revision == outcome.revision
    assert [(event.entry.key, event.entry.value, event.deleted) for event in change.events] == [
        (b, b"1", False),
        (a, b"2", False),
        (c, b"", True),
    ]


def test_a_watch_reports_concurrent_writes_once_and_in_order(subject: Subject, prefix: bytes) -> None:
    start = revision(subject.store)

    def write(number: int) -> list[int]:
        store = (subject.store, subject.other)[number % 2]
        return [store.put(prefix + b"%d" % number, b"") for _ in range(15)]

    with subject.other.watch(prefix, start + 1) as watch, ThreadPoolExecutor(4) as threads:
        writing = [threads.submit(write, number) for number in range(4)]
        told = [next_change(watch).revision for _ in range(60)]
        made = [revision for each in writing for revision in each.result(TIMEOUT_S)]
        assert watch.poll(0.01) is None
    assert told == sorted(made)


def test_a_watch_may_start_at_a_future_revision(store: Store, prefix: bytes) -> None:
    last = store.put(prefix, b"")
    with store.watch(prefix, last + 2) as watch:
        store.put(prefix, b"one more")
        assert store.put(prefix, b"the one") == next_change(watch).revision


def test_closing_a_watch_unblocks_its_thread(store: Store, prefix: bytes) -> None:
    watch = store.watch(prefix, revision(store) + 1)
    with ThreadPoolExecutor(1) as threads:
        started = threading.Event()

        def poll() -> object:
            started.set()
            return watch.poll(TIMEOUT_S)

        polling = threads.submit(poll)
        started.wait()
        watch.close()
        assert polling.result(TIMEOUT_S / 2) is None
    assert watch.poll(TIMEOUT_S) is None
    watch.close()


def test_a_watch_reports_compacted_history(subject: Subject, prefix: bytes) -> None:
    first = subject.store.put(prefix, b"")
    subject.store.put(prefix, b"")
    subject.forget()
    with subject.store.watch(prefix, first) as watch, pytest.raises(CompactedError):
        next_change(watch)
    after = subject.store.list(prefix).revision + 1
    with subject.store.watch(prefix, after) as watch:
        subject.store.put(prefix, b"")
        assert next_change(watch).revision == after


def test_large_data_within_the_limits_is_stored(store: Store, prefix: bytes) -> None:
    value = ALL_BYTES * ((TRANSACTION_BYTES_MAX - len(prefix)) // 256)
    store.put(prefix, value)
    assert present(store, prefix).value == value
    delete(store, prefix)
    puts = tuple(Put(prefix + b"%d" % number, b"") for number in range(OPERATIONS_MAX))
    store.commit(Transaction(then=puts))
    assert len(store.list(prefix).entries) == OPERATIONS_MAX
    key = prefix.ljust(KEY_BYTES_MAX, b"k")
    store.put(key, b"")
    assert present(store, key).version == 1


@pytest.mark.parametrize(
    ("transaction", "sqlstate"),
    [
        (Transaction(then=(Put(b"", b""),)), "54000"),
        (Transaction(then=(Get(b""),)), "54000"),
        (Transaction((absent(b""),)), "54000"),
        (Transaction(then=(Put(b"k" * (KEY_BYTES_MAX + 1), b""),)), "54000"),
        (Transaction(then=(Put(b"k", bytes(TRANSACTION_BYTES_MAX)),)), "54000"),
        (Transaction(otherwise=(Get(b"k"),) * (OPERATIONS_MAX + 1)), "54000"),
        (Transaction(then=(Put(b"k", b"1"), Put(b"k", b"2"))), "42000"),
        (Transaction(then=(Put(b"kk", b""), Delete(b"k", prefix=True))), "42000"),
        (Transaction((Compare(b"k", Aspect.VALUE, Relation.EQUAL, 1),)), "42000"),
        (Transaction((Compare(b"k", Aspect.VERSION, Relation.EQUAL, b"1"),)), "42000"),
    ],
    ids=[
        "no key",
        "no key to read",
        "no key to compare",
        "long key",
        "long value",
        "many operations",
        "put twice",
        "put and deleted",
        "value with number",
        "number with value",
    ],
)
def test_invalid_requests_are_rejected(store: Store, transaction: Transaction, sqlstate: str) -> None:
    before = revision(store)
    with pytest.raises(ProgrammingError) as caught:
        store.commit(transaction)
    assert caught.value.sqlstate == sqlstate
    assert revision(store) == before


@pytest.mark.parametrize("ttl_s", [0, -1, 1e9, float("nan")])
def test_a_lease_ttl_must_be_positive_and_bounded(store: Store, ttl_s: float) -> None:
    with pytest.raises(ProgrammingError):
        store.grant(ttl_s)


@pytest.mark.parametrize(
    ("prefix", "end"),
    [(b"a", b"b"), (b"a\xff", b"b"), (b"\xff\xff", None), (b"", None), (b"a\x00", b"a\x01")],
)
def test_a_prefix_ends_where_the_next_begins(prefix: bytes, end: bytes | None) -> None:
    assert prefix_end(prefix) == end
