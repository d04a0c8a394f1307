"""The open files of the fsspec file system."""

from __future__ import annotations

import io
from typing import Any


class Compressed(io.BufferedIOBase):
    """Compresses into a file, and stores it on close. fsspec's compressors leave their file open."""

    def __init__(self, file: Any, compressor: Any) -> None:
        self._file, self._compressor = file, compressor

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        self._compressor.write(data)
        return memoryview(data).nbytes

    def close(self) -> None:
        if not self.closed:
            super().close()
            with self._file:
                self._compressor.close()
