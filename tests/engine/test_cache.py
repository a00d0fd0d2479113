"""The cache keeps the entries that were stored last, also when threads share it."""

from concurrent.futures import ThreadPoolExecutor

from duckraft.engine.cache import BoundedCache


def test_storing_an_entry_again_renews_it():
    cache = BoundedCache(2)
    for value, key in enumerate("abac"):
        cache[key] = value
    assert cache == {"a": 2, "c": 3}
    cache.discard_if(lambda value: value == 2)
    assert cache == {"c": 3}
    cache.update(d=4)
    cache.setdefault("e", 5)
    assert cache == {"d": 4, "e": 5}


def test_threads_store_while_others_discard():
    cache = BoundedCache(50)

    def work(first):
        for key in range(first, first + 3000):
            cache[key] = key
            assert cache.get(key) in (key, None)
            cache.discard_if(lambda value: value % 7 == 0)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(0, 12_000, 3000)))
    assert 0 < len(cache) <= 50
