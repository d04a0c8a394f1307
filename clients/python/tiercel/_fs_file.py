"""The open files of the fsspec file system."""

from __future__ import annotations

import contextlib
import errno
import io
from typing import Any, Dict, Optional, Tuple

from fsspec.spec import AbstractBufferedFile

from .errors import PreconditionFailed, TiercelError
from .upload import PART_BYTES, PARTS_OF_A_SIZE, Sender


class Reader(AbstractBufferedFile):  # type: ignore[misc]
    """Reads by range requests, all from the version that `details` describes."""

    def __init__(self, fs: Any, details: Dict[str, Any], block_size: Any, cache_type: str, cache_options: Any) -> None:
        self.details = details
        self._arguments = (fs, details, block_size, cache_type, cache_options)
        super().__init__(fs, details["name"], "rb", block_size, cache_type=cache_type, cache_options=cache_options)

    def _fetch_range(self, start: int, end: int) -> bytes:
        path = self.details.get("address", self.path)
        try:
            return self.fs.cat_file(path, start, min(end, self.size), if_match=self.details["etag"])
        except PreconditionFailed as e:
            raise PreconditionFailed(f"{self.path} was replaced while it was read; open it again") from e

    def __reduce__(self) -> Tuple[Any, ...]:
        return Reader, self._arguments, {"loc": self.loc}


class _Discards:
    """A file whose `with` block stores nothing if it raises an exception."""

    def __exit__(self: Any, kind: Any, *_: Any) -> None:
        try:
            if kind:
                self.discard()
        finally:
            self.close()


class PartWriter(_Discards, AbstractBufferedFile):  # type: ignore[misc]
    """Sends a file in parts, while the next one is written. The path shows the whole file or nothing of it.

    Without `autocommit` the parts wait in the cluster until `commit`. `options` are those of Client.upload.
    """

    def __init__(self, fs: Any, path: str, block_size: Any, autocommit: bool, options: Dict[str, Any]) -> None:
        self._first_part_bytes = PART_BYTES if block_size in (None, "default") else block_size
        self._options = options
        self._sender: Optional[Sender] = None
        self._parts = 0
        super().__init__(fs, path, "wb", self._first_part_bytes, autocommit)

    def write(self, data: Any) -> int:
        view = memoryview(data)
        view = view.cast("B") if view.c_contiguous and view.nbytes else memoryview(view.tobytes())
        at = 0
        while at < len(view):
            at += super().write(view[at : at + self.blocksize - self.buffer.tell()])
        return at

    def _upload_chunk(self, final: bool = False) -> None:
        data = self.buffer.getvalue()
        with self._discarding_on_error():
            if final and self.autocommit and not self._sender:
                self.fs.client.put(self.path, data, **self._options)
                return
            self._sender = self._sender or Sender(self.fs.client.upload(self.path, **self._options))
            if data:
                self._parts += 1
                self._sender.send(self._parts, data)
            if final:
                self._sender.finish()
            self.blocksize = self._first_part_bytes * (1 + self._parts // PARTS_OF_A_SIZE)
        if final and self.autocommit:
            self._complete()

    def commit(self) -> None:
        try:
            self.close()
            self._complete()
        except BaseException:
            self.fs._intrans = False  # older fsspec would stay in the transaction, and never store later files
            raise

    def _complete(self) -> None:
        if self._sender:
            with self._discarding_on_error():
                self._sender.upload.complete()
            self._sender = None

    def discard(self) -> None:
        self.closed, self.buffer = True, io.BytesIO()
        sender, self._sender = self._sender, None
        if sender:
            sender.settle()
            with contextlib.suppress(TiercelError):  # an idle upload expires
                self.fs.client.abort_upload(sender.upload.id)

    @contextlib.contextmanager
    def _discarding_on_error(self) -> Any:
        """Keeps a later close from storing a file that lacks a part."""
        try:
            yield
        except BaseException as e:
            self.discard()
            if isinstance(e, PreconditionFailed) and "if_none_match" in self._options:
                raise exists_error(self.path) from e
            raise


class Compressed(_Discards, io.BufferedIOBase):
    """Compresses into a file, and stores it on close. fsspec's compressors leave their file open."""

    def __init__(self, file: PartWriter, compressor: Any) -> None:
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

    def discard(self) -> None:
        super().close()
        self._file.discard()
        with contextlib.suppress(ValueError):  # it writes its trailer to the discarded file
            self._compressor.close()


class Text(_Discards, io.TextIOWrapper):
    """Writes text to a PartWriter or to a Compressed file."""

    def discard(self) -> None:
        file: Any = self.buffer
        file.discard()


def exists_error(path: str) -> FileExistsError:
    return FileExistsError(errno.EEXIST, "the file exists", path)
