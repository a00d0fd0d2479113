"""DuckDB's serialisation: objects of numbered fields, varints, strings and lists.

Promises: a `Reader` is strict, says which field it met, and raises nothing but `errors.Error`. What is made of one
message is bounded, however little of it there is: whoever allocates for a reader tells `Reader.spend` first.
Leaves to others: which fields an object has.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache, lru_cache
from typing import TypeVar

from duckraft.engine.errors import OperationalError

END = b"\xff\xff"
"""Ends an object."""
PRESENT = b"\x01"
"""Stands before an object that might have been missing."""
UNSET = 2**64 - 1
"""An optional index that has no value."""

MAX_DECODED_BYTES = 512 << 20
"""What one message may become at a time: a constant is written once for all its rows, and may hold constants."""

_END_FIELD = 0xFFFF
_VARINT_BYTES = 10
_ELEMENT_BYTES = 64
"""About what Python needs for an element of a list."""

_T = TypeVar("_T")

Bytes = bytes | memoryview


@cache
def field(number: int) -> bytes:
    """What stands before the value of a field."""
    return number.to_bytes(2, "little")


@lru_cache(maxsize=256)  # Most chunks have the same counts.
def unsigned(value: int) -> bytes:
    """A number as ULEB128."""
    written = bytearray()
    while value > 0x7F:
        written.append(value & 0x7F | 0x80)
        value >>= 7
    written.append(value)
    return bytes(written)


def signed(value: int) -> bytes:
    """A number as SLEB128."""
    written = bytearray()
    while not -0x40 <= value < 0x40:
        written.append(value & 0x7F | 0x80)
        value >>= 7
    written.append(value & 0x7F)
    return bytes(written)


def text(value: str) -> bytes:
    """A string. Half a surrogate pair, as in the name of a file, becomes `?`: DuckDB takes only valid UTF-8."""
    data = value.encode(errors="replace")
    return unsigned(len(data)) + data


def listed(elements: Iterable[bytes]) -> bytes:
    """A list of elements that are written."""
    found = list(elements)
    return unsigned(len(found)) + b"".join(found)


def pair(key: bytes, value: bytes) -> bytes:
    """An entry of a map."""
    return field(0) + key + field(1) + value + END


def malformed(what: str) -> OperationalError:
    """The error for bytes that no DuckDB sends."""
    return OperationalError(f"malformed Quack message: {what}", sqlstate="08P01")


class Reader:
    """Reads one message from its start. at: the offset of the next byte."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.at = 0
        self._spare_bytes = MAX_DECODED_BYTES

    @property
    def left(self) -> int:
        """How many bytes were not read yet."""
        return len(self.data) - self.at

    def error(self, what: str) -> OperationalError:
        """The error for what is wrong at this place."""
        return malformed(f"{what} (at byte {self.at})")

    def spend(self, size_bytes: int) -> None:
        """So much is about to be allocated. Raises OperationalError (54000) if that is too much for one message."""
        self._spare_bytes -= size_bytes
        if self._spare_bytes < 0:
            raise OperationalError(
                f"decoded values of a chunk or Quack message exceed {MAX_DECODED_BYTES >> 20} MiB",
                sqlstate="54000",
                hint="Insert fewer rows at a time.",
            )

    def forget_spent(self) -> None:
        """What was made so far is not kept."""
        self._spare_bytes = MAX_DECODED_BYTES

    def takes(self, expected: bytes) -> bool:
        """Whether these bytes come next. If so, they are read."""
        found = self.data.startswith(expected, self.at)
        if found:
            self.at += len(expected)
        return found

    def has(self, number: int) -> bool:
        """Whether this field comes next. If so, its value does now."""
        return self.takes(field(number))

    def expect(self, number: int, of: str) -> Reader:
        """This field comes next; the reader, for its value. of: what has the field."""
        if not self.has(number):
            raise self._met(f"field {number} of {of}")
        return self

    def end(self, of: str) -> None:
        """An object ends here."""
        if not self.takes(END):
            raise self._met(f"the end of {of}")

    def _met(self, expected: str) -> OperationalError:
        if self.left < len(END):
            return self.error(f"expected {expected}, but the message ends")
        number = int.from_bytes(self.data[self.at : self.at + 2], "little")
        met = "the end of the object" if number == _END_FIELD else f"field {number}"
        return self.error(f"expected {expected}, but found {met}")

    def unsigned(self) -> int:
        """A number of up to 64 bits."""
        value, _ = self._varint()
        if value >> 64:
            raise self.error("a number has more than 64 bits")
        return value

    def signed(self) -> int:
        """A number of up to 64 bits with its sign."""
        value, bits = self._varint()
        value -= (value >> (bits - 1)) << bits
        if not -(2**63) <= value < 2**63:
            raise self.error("a number has more than 64 bits")
        return value

    def _varint(self) -> tuple[int, int]:
        """Its bits, and how many they are."""
        value = bits = 0
        for byte in self.data[self.at : self.at + _VARINT_BYTES]:
            value |= (byte & 0x7F) << bits
            bits += 7
            if byte < 0x80:
                self.at += bits // 7
                return value, bits
        raise self.error("unterminated number")

    def boolean(self) -> bool:
        """A boolean, or whether an object is there that might be missing."""
        (byte,) = self.take(1)
        if byte > 1:
            raise self.error(f"invalid boolean value {byte}")
        return byte == 1

    def take(self, count: int) -> memoryview:
        """So many bytes, which are not copied."""
        if count > self.left:
            raise self.error(f"expected {count} bytes, but {self.left} are left")
        self.at += count
        return memoryview(self.data)[self.at - count : self.at]

    def raw(self, count: int, of: str) -> memoryview:
        """Raw data that must have so many bytes. of: what it is."""
        told = self.unsigned()
        if told != count:
            raise self.error(f"expected {count} bytes of {of}, but found {told}")
        return self.take(count)

    def text(self) -> str:
        """A string."""
        try:
            return str(self.take(self.unsigned()), "utf-8")
        except UnicodeDecodeError:
            raise self.error("a string is not valid UTF-8") from None

    def repeated(self, count: int, one: Callable[[], _T]) -> tuple[_T, ...]:
        """So many elements, of which `one` reads each."""
        if count > self.left:
            raise self.error(f"expected {count} elements, but {self.left} bytes are left")
        self.spend(count * _ELEMENT_BYTES)
        return tuple(one() for _ in range(count))

    def listed(self, one: Callable[[], _T]) -> tuple[_T, ...]:
        """A list, of whose elements `one` reads each."""
        return self.repeated(self.unsigned(), one)

    def pair(self, value: Callable[[], _T]) -> tuple[str, _T]:
        """An entry of a map from strings."""
        key = self.expect(0, "a pair").text()
        self.expect(1, "a pair")
        found = key, value()
        self.end("a pair")
        return found
