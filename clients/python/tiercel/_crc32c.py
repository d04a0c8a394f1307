"""CRC-32C (Castagnoli), which the standard library lacks. The package crc32c computes it if it is installed, with the
processor's instruction. The rest of this file is the fallback.

A CRC is the remainder of the content, read as a polynomial. Subtracting a multiple of the CRC's polynomial does not
change the remainder, and x^6777 + x^484 + x^100 + 1 is such a multiple. So the front of the content can be cut off and
XORed into three later places. Squaring the multiple doubles its exponents, so the same holds in units of any 2^k bits.
numpy folds large content that way, Python's integers fold the rest, and a table handles the last 6777 bits.
"""

from __future__ import annotations

import base64
import contextlib
from typing import Iterator, List, Tuple, Union

native = np = None
try:
    from crc32c import crc32c as native  # type: ignore[no-redef]
except ImportError:
    with contextlib.suppress(ImportError):
        import numpy as np  # type: ignore[no-redef]

Buffer = Union[bytes, bytearray, memoryview]

_DEGREE = 6777
_DISTANCES = (_DEGREE - 484, _DEGREE - 100, _DEGREE)
_BLOCK = 4 << 20  # bytes that are folded at a time


def _byte_table() -> List[int]:
    table = []
    for i in range(256):
        for _ in range(8):
            i = i >> 1 ^ (0x82F63B78 if i & 1 else 0)
        table.append(i)
    return table


_TABLE = _byte_table()


def _folds(length: int) -> Iterator[Tuple[int, List[int]]]:
    """Yields the steps that shorten content to _DEGREE units: how many units to cut off, and where to XOR them."""
    while length > _DEGREE:
        scale = 1 << ((length - 1) // _DEGREE).bit_length() - 1
        cut = min(_DISTANCES[0] * scale, length - _DEGREE * scale)
        yield cut, [distance * scale for distance in _DISTANCES]
        length -= cut


def _fold(crc: int, data: memoryview) -> bytes:
    """Returns short content that takes a CRC of 0 to the value to which `data` takes `crc`."""
    if np is not None and len(data) > 2 * _DEGREE:
        array = np.frombuffer(data, np.uint8).copy()
        array[:4] ^= np.frombuffer(crc.to_bytes(4, "little"), np.uint8)
        for cut, places in _folds(len(array)):
            for at in places:
                array[at : at + cut] ^= array[:cut]
            array = array[cut:]
        crc, data = 0, array.data
    bits = int.from_bytes(data, "little") ^ crc
    for cut, (a, b, c) in _folds(8 * len(data)):
        front = bits & (1 << cut) - 1
        bits = bits >> cut ^ (front ^ front << b - a ^ front << c - a) << a - cut
    size = -(-_DEGREE // 8)
    return (bits << 8 * size - _DEGREE).to_bytes(size, "little")  # zeros in front do not change a CRC of 0


def _multiply(a: int, b: int) -> int:
    """Multiplies modulo the CRC polynomial. The highest bit is the coefficient of x^0."""
    product = 0
    for bit in range(31, -1, -1):
        product ^= b * (a >> bit & 1)
        b = b >> 1 ^ 0x82F63B78 * (b & 1)
    return product


def join(first: int, second: int, second_bytes: int) -> int:
    """Returns the CRC-32C of two pieces of content, one behind the other, from that of each."""
    power = 1 << 31 - 8  # x^8, x^16, x^32, …
    while second_bytes:
        if second_bytes & 1:
            first = _multiply(first, power)
        power, second_bytes = _multiply(power, power), second_bytes >> 1
    return first ^ second


class Checksum:
    """The CRC-32C of what update has seen."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._crc = 0xFFFFFFFF

    def update(self, data: Buffer) -> None:
        view = memoryview(data).cast("B")
        if native is not None:
            self._crc = native(view, self._crc ^ 0xFFFFFFFF) ^ 0xFFFFFFFF
            return
        for start in range(0, len(view), _BLOCK):
            block, crc, table = view[start : start + _BLOCK], self._crc, _TABLE
            if 8 * len(block) > _DEGREE:
                block, crc = memoryview(_fold(crc, block)), 0
            for byte in block:
                crc = crc >> 8 ^ table[(crc ^ byte) & 255]
            self._crc = crc

    def text(self) -> str:
        """Returns the checksum as the API writes it: base64 of four bytes, the highest first."""
        return base64.b64encode((self._crc ^ 0xFFFFFFFF).to_bytes(4, "big")).decode()

    def matches(self, text: str) -> bool:
        """Reports whether this is the checksum that the API gave."""
        return self.text() == text
