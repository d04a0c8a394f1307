"""Files of the store as Python's file objects."""

from __future__ import annotations

import io
import tempfile
from typing import Any, Optional

from ._files import Files
from .types import Receipt

READ_AHEAD = 256 << 10


class _Ranges(io.RawIOBase):
    """A file that is read by range requests, all of the version that was there when it was opened."""

    def __init__(self, client: Files, path: str, release: Optional[str]) -> None:
        self.info = client.stat(path, release=release)
        self.name = path
        self._client, self._at = client, 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        at = offset + (0, self._at, self.info.size_bytes)[whence]
        if at < 0:
            raise ValueError(f"negative position {at}")
        self._at = at
        return at

    def tell(self) -> int:
        return self._at

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")
        end = min(self._at + len(view), self.info.size_bytes)
        if end <= self._at:
            return 0
        data = self._read_to(end)
        view[: len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        if self._at >= self.info.size_bytes:
            return b""
        return self._read_to(self.info.size_bytes)

    def _read_to(self, end: int) -> bytes:
        release = self.info.release_id or None
        data = self._client.get(self.name, start=self._at, end=end, if_match=self.info.etag, release=release)
        self._at += len(data)
        return data


def reader(client: Files, path: str, release: Optional[str] = None) -> io.BufferedReader:
    return io.BufferedReader(_Ranges(client, path, release), READ_AHEAD)


class FileWriter(io.BufferedIOBase):
    """A seekable file that is stored when it is closed: all of it, or nothing.

    Until then its content is in a temporary file on this machine. Leaving a `with` block by an exception discards it,
    and so does forgetting to close it. After close, `receipt` says what was stored.
    """

    def __init__(self, client: Files, path: str, options: Any) -> None:
        self.name = path
        self.receipt: Optional[Receipt] = None
        self._client, self._options = client, options
        self._file = tempfile.TemporaryFile(prefix="tiercel-")

    def readable(self) -> bool:
        return True

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        return self._file.write(data)

    def read(self, size: Optional[int] = -1) -> bytes:
        return self._file.read(-1 if size is None else size)

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        return self._file.seek(offset, whence)

    def tell(self) -> int:
        return self._file.tell()

    def truncate(self, size: Optional[int] = None) -> int:
        return self._file.truncate(size)

    def close(self) -> None:
        if self.closed:
            return
        try:
            self._file.seek(0)
            self.receipt = self._client.put(self.name, self._file, **self._options)
        finally:
            self.discard()

    def discard(self) -> None:
        """Closes the file without storing it."""
        super().close()
        self._file.close()

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        if kind is None:
            self.close()
        else:
            self.discard()

    def __del__(self) -> None:
        if hasattr(self, "_file"):
            self.discard()
