"""CRC-32C (Castagnoli), which the standard library lacks.

With numpy, content is cut into lanes of 64 bytes that advance together, four bytes a step, and are then joined two by
two. That works because a CRC without its initial value is linear: crc(a ‖ b) = shift(crc(a), len(b)) ^ crc(b), and
zeros in front change nothing. Without numpy it is a table and a loop, some 10 MB/s.
"""

from __future__ import annotations

import base64
import warnings
from typing import Any, List, Union

try:
    import numpy as np
except ImportError:
    np = None  # type: ignore[assignment]

Buffer = Union[bytes, bytearray, memoryview]

_LANE_WORDS = 16
_BLOCK = 1 << 20
_SLOW_LIMIT = 64 << 20  # without numpy, larger content is not checked


def _byte_table() -> List[int]:
    table = []
    for i in range(256):
        for _ in range(8):
            i = i >> 1 ^ (0x82F63B78 if i & 1 else 0)
        table.append(i)
    return table


_TABLE = _byte_table()


class _Shifts:
    """Tables that advance a CRC by 4 zero bytes, and by a lane, two lanes, four lanes …"""

    def __init__(self) -> None:
        columns = []  # what each single bit becomes after 4 bytes
        for bit in range(32):
            crc = 1 << bit
            for _ in range(4):
                crc = crc >> 8 ^ _TABLE[crc & 255]
            columns.append(crc)
        four = self._tables(columns)
        both = np.arange(65536)
        self.word_low = four[0][both & 255] ^ four[1][both >> 8]
        self.word_high = four[2][both & 255] ^ four[3][both >> 8]
        tables = four
        for _ in range(_LANE_WORDS.bit_length() - 1):
            tables = self._twice(tables)
        self.lanes = [tables]
        for _ in range((_BLOCK // (4 * _LANE_WORDS)).bit_length()):
            self.lanes.append(self._twice(self.lanes[-1]))

    @staticmethod
    def _tables(columns: Any) -> Any:
        tables = np.zeros((4, 256), np.uint32)
        for k in range(4):
            for bit in range(8):
                tables[k, np.arange(256) >> bit & 1 == 1] ^= np.uint32(columns[8 * k + bit])
        return tables

    def _twice(self, tables: Any) -> Any:
        columns = np.uint32(1) << np.arange(32, dtype=np.uint32)
        return self._tables(self.shift(tables, self.shift(tables, columns)))

    @staticmethod
    def shift(t: Any, crc: Any) -> Any:
        return t[0][crc & 255] ^ t[1][crc >> 8 & 255] ^ t[2][crc >> 16 & 255] ^ t[3][crc >> 24]


_shifts: List[_Shifts] = []


def _update(crc: int, data: memoryview) -> int:
    """Advances a CRC, without its final inversion, by at least 4 and at most _BLOCK bytes."""
    if not _shifts:
        _shifts.append(_Shifts())
    s = _shifts[0]
    lane = 4 * _LANE_WORDS
    lanes = 1 << (-(-len(data) // lane) - 1).bit_length()
    padded = np.zeros(lanes * lane, np.uint8)
    start = len(padded) - len(data)
    padded[start:] = np.frombuffer(data, np.uint8)
    padded[start : start + 4] ^= np.frombuffer(crc.to_bytes(4, "little"), np.uint8)
    words = np.ascontiguousarray(padded.view("<u4").reshape(lanes, _LANE_WORDS).T)
    state = np.zeros(lanes, np.uint32)
    for row in words:
        state ^= row
        state = s.word_low.take(state & 0xFFFF) ^ s.word_high.take(state >> 16)
    level = 0
    while len(state) > 1:
        state = s.shift(s.lanes[level], state[0::2]) ^ state[1::2]
        level += 1
    return int(state[0])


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
        self._seen = 0

    def update(self, data: Buffer) -> None:
        view = memoryview(data).cast("B")
        self._seen += len(view)
        if np is None or len(view) < 256:
            if np is None and self._seen > _SLOW_LIMIT:
                return
            crc, table = self._crc, _TABLE
            for byte in view:
                crc = crc >> 8 ^ table[(crc ^ byte) & 255]
            self._crc = crc
            return
        while len(view) >= 4:
            self._crc = _update(self._crc, view[:_BLOCK])
            view = view[_BLOCK:]
        for byte in view:
            self._crc = self._crc >> 8 ^ _TABLE[(self._crc ^ byte) & 255]

    def text(self) -> str:
        """Returns the checksum as the API writes it: base64 of four bytes, the highest first."""
        return base64.b64encode((self._crc ^ 0xFFFFFFFF).to_bytes(4, "big")).decode()

    def known(self) -> bool:
        """Reports whether this is the checksum of all content. That of large content is too slow without numpy."""
        if np is None and self._seen > _SLOW_LIMIT:
            warnings.warn(
                "the checksum of large files is only checked when numpy is installed", RuntimeWarning, stacklevel=4
            )
            return False
        return True

    def matches(self, text: str) -> bool:
        """Reports whether this is the checksum that the API gave, as far as it is known."""
        return not self.known() or self.text() == text
