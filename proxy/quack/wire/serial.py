"""DuckDB's binary serialization consists of objects of numbered fields, varints, strings and lists.

A `Reader` is strict, names the unexpected field, and raises only `errors.Error`. The decoded size of a message is
bounded, however much it expands: callers must charge `Reader.charge` before they allocate.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache, lru_cache

from duckraft.engine.errors import OperationalError

END = b"\xff\xff"
"""This marker ends an object."""
PRESENT = b"\x01"
"""This byte precedes an optional object that is present."""
UNSET = 2**64 - 1
"""This value marks an optional index as unset."""

MAX_DECODED_BYTES = 512 << 20
"""This limits a message's decoded size at any one time. A constant expands to all its rows, and may be nested."""

_END_FIELD = 0xFFFF
_VARINT_BYTES = 10
_ELEMENT_BYTES = 64
"""This is Python's approximate overhead per list element."""


Bytes = bytes | memoryview


@cache
def field(number: int) -> bytes:
    """Encode the field ID that precedes a field's value."""
    return number.to_bytes(2, "little")


@lru_cache(maxsize=256)  # Most chunks have the same counts.
def unsigned(value: int) -> bytes:
    """Encode a number as ULEB128."""
    written = bytearray()
    while value > 0x7F:
        written.append(value & 0x7F | 0x80)
        value >>= 7
    written.append(value)
    return bytes(written)


def signed(value: int) -> bytes:
    """Encode a number as SLEB128."""
    written = bytearray()
    while not -0x40 <= value < 0x40:
        written.append(value & 0x7F | 0x80)
        value >>= 7
    written.append(value & 0x7F)
    return bytes(written)


def text(value: str) -> bytes:
    """Encode a string as a varint length and UTF-8 bytes.

    A lone surrogate, as in a file name, becomes `?`, since DuckDB requires valid UTF-8.
    """
    data = value.encode(errors="replace")
    return unsigned(len(data)) + data


def encode_list(elements: Iterable[bytes]) -> bytes:
    """Return a varint count followed by the already encoded elements."""
    found = list(elements)
    return unsigned(len(found)) + b"".join(found)


def pair(key: bytes, value: bytes) -> bytes:
    """Encode a map entry as an object with the encoded key in field 0 and the encoded value in field 1."""
    return field(0) + key + field(1) + value + END


def malformed(what: str) -> OperationalError:
    """Return the error (08P01) for a malformed message."""
    return OperationalError(f"malformed Quack message: {what}", sqlstate="08P01")


class Reader:
    """A `Reader` decodes one message from its start. `at` is the offset of the next byte."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.at = 0
        self._budget_bytes = MAX_DECODED_BYTES

    @property
    def left(self) -> int:
        """Return the number of unread bytes."""
        return len(self.data) - self.at

    def error(self, what: str) -> OperationalError:
        """Return the error for malformed input at the current offset."""
        return malformed(f"{what} (at byte {self.at})")

    def charge(self, size_bytes: int) -> None:
        """Charge an upcoming allocation to the budget. Raises OperationalError (54000) if that is exceeded."""
        self._budget_bytes -= size_bytes
        if self._budget_bytes < 0:
            raise OperationalError(
                f"decoded values of a chunk or Quack message exceed {MAX_DECODED_BYTES >> 20} MiB",
                sqlstate="54000",
                hint="Insert fewer rows at a time.",
            )

    def reset_budget(self) -> None:
        """Reset the allocation budget, because the values decoded so far have been released."""
        self._budget_bytes = MAX_DECODED_BYTES

    def consume_if(self, expected: bytes) -> bool:
        """Consume `expected` if it comes next, and return whether it did."""
        found = self.data.startswith(expected, self.at)
        if found:
            self.at += len(expected)
        return found

    def has(self, number: int) -> bool:
        """Consume this field ID if it comes next, and return whether it did."""
        return self.consume_if(field(number))

    def expect(self, number: int, of: str) -> Reader:
        """Consume a required field ID and return this reader. `of` names the enclosing object for errors."""
        if not self.has(number):
            raise self._unexpected(f"field {number} of {of}")
        return self

    def end(self, of: str) -> None:
        """Consume the required end marker of an object."""
        if not self.consume_if(END):
            raise self._unexpected(f"the end of {of}")

    def _unexpected(self, expected: str) -> OperationalError:
        """Return a malformed-message error that names what was expected and which field came instead."""
        if self.left < len(END):
            return self.error(f"expected {expected}, but the message ends")
        number = int.from_bytes(self.data[self.at : self.at + 2], "little")
        actual = "the end of the object" if number == _END_FIELD else f"field {number}"
        return self.error(f"expected {expected}, but found {actual}")

    def unsigned(self) -> int:
        """Read an unsigned varint of up to 64 bits."""
        value, _ = self._varint()
        if value >> 64:
            raise self.error("a number has more than 64 bits")
        return value

    def signed(self) -> int:
        """Read a signed varint of up to 64 bits."""
        value, bits = self._varint()
        value -= (value >> (bits - 1)) << bits
        if not -(2**63) <= value < 2**63:
            raise self.error("a number has more than 64 bits")
        return value

    def _varint(self) -> tuple[int, int]:
        """Read a varint, and return its raw value and its number of bits."""
        value = bits = 0
        for byte in self.data[self.at : self.at + _VARINT_BYTES]:
            value |= (byte & 0x7F) << bits
            bits += 7
            if byte < 0x80:
                self.at += bits // 7
                return value, bits
        raise self.error("unterminated number")

    def boolean(self) -> bool:
        """Read a boolean, or the presence flag of an optional object."""
        (byte,) = self.take(1)
        if byte > 1:
            raise self.error(f"invalid boolean value {byte}")
        return byte == 1

    def take(self, count: int) -> memoryview:
        """Read `count` bytes without copying them."""
        if count > self.left:
            raise self.error(f"expected {count} bytes, but {self.left} are left")
        self.at += count
        return memoryview(self.data)[self.at - count : self.at]

    def raw(self, count: int, of: str) -> memoryview:
        """Read length-prefixed data that must have `count` bytes. `of` names it for errors."""
        declared = self.unsigned()
        if declared != count:
            raise self.error(f"expected {count} bytes of {of}, but found {declared}")
        return self.take(count)

    def text(self) -> str:
        """Read a UTF-8 string."""
        try:
            return str(self.take(self.unsigned()), "utf-8")
        except UnicodeDecodeError:
            raise self.error("a string is not valid UTF-8") from None

    def repeated[T](self, count: int, read_item: Callable[[], T]) -> tuple[T, ...]:
        """Read `count` elements by calling `read_item` for each."""
        if count > self.left:
            raise self.error(f"expected {count} elements, but {self.left} bytes are left")
        self.charge(count * _ELEMENT_BYTES)
        return tuple(read_item() for _ in range(count))

    def listed[T](self, read_item: Callable[[], T]) -> tuple[T, ...]:
        """Read a length-prefixed list by calling `read_item` for each element."""
        return self.repeated(self.unsigned(), read_item)

    def pair[T](self, value: Callable[[], T]) -> tuple[str, T]:
        """Read a map entry that has a string key."""
        key = self.expect(0, "a pair").text()
        self.expect(1, "a pair")
        found = key, value()
        self.end("a pair")
        return found
