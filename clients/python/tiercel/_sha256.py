"""Verifies content by the SHA-256 that its release states."""

from __future__ import annotations

import hashlib
import re
from typing import Any

from .errors import Corrupt


class StatedHash:
    """The header X-Storage-Sha256 has the hash of the content, or of the hashes of its parts. It may be missing."""

    def __init__(self, headers: Any) -> None:
        self._want, _, rest = (headers.get("X-Storage-Sha256") or "").partition(";")
        layout = re.fullmatch(r"part=(\d+);grow=(\d+)", rest)
        self._first_bytes, self._per_size = map(int, layout.groups()) if layout else (0, 0)
        self._whole, self._part = hashlib.sha256(), hashlib.sha256()
        self._parts, self._room = 0, self._first_bytes

    def update(self, data: Any) -> None:
        if not self._first_bytes:
            if self._want:
                self._whole.update(data)
            return
        rest = memoryview(data)
        while rest:
            if not self._room:
                self._whole.update(self._part.digest())
                self._part, self._parts = hashlib.sha256(), self._parts + 1
                self._room = self._first_bytes * (1 + (self._parts // self._per_size if self._per_size else 0))
            n = min(self._room, len(rest))
            self._part.update(rest[:n])
            self._room, rest = self._room - n, rest[n:]

    def matches(self) -> bool:
        whole = self._whole.copy()
        if self._first_bytes:
            whole.update(self._part.digest())
        return self._want in ("", whole.hexdigest())

    def check(self, path: str) -> None:
        if not self.matches():
            raise Corrupt(f"{path} lacks the SHA-256 that its release states; it changed in transit or in the store")
