"""What put accepts as content, as a request body that can be sent again."""

from __future__ import annotations

import io
import os
from typing import Any, Iterable, Iterator, Optional, Tuple, Union

from . import _npy
from ._calls import SourceError
from ._crc32c import Checksum
from ._http import Body
from .errors import InvalidArgument

PIECE = 1 << 20

Source = Union[bytes, bytearray, memoryview, "os.PathLike[str]", Any]
"""Bytes, a numpy array (stored as .npy), a pathlib.Path, a binary file object, or an iterable of bytes."""


def whole(data: Source) -> Optional[memoryview]:
    """Returns content that is in memory already, or None."""
    if isinstance(data, (bytes, bytearray, memoryview)):
        return memoryview(data).cast("B")
    if _npy.is_array(data):
        return memoryview(_npy.dumps(data))
    return None


def extent(file: Any) -> Tuple[int, Optional[int]]:
    """Returns the position of a file object and the bytes after it, or None for those if it cannot seek."""
    try:
        start = file.tell()
        length = file.seek(0, os.SEEK_END) - start
        file.seek(start)
        if length == 0 and file.read(1):  # the files of /proc state no length
            file.seek(start)
            return 0, None
    except (AttributeError, OSError, ValueError):
        return 0, None
    return start, length


def streamed(data: Any) -> Tuple[Body, Checksum]:
    """Returns a body of a file object or an iterable, and the checksum of what was sent last."""
    checksum = Checksum()
    if isinstance(data, str):
        raise InvalidArgument(
            "content is bytes; use pathlib.Path(…) for the file of that name, or .encode() for the text"
        )
    if isinstance(data, io.TextIOBase):
        raise InvalidArgument('the file is open as text; open it with mode "rb"')
    if not hasattr(data, "read"):
        if not hasattr(data, "__iter__"):
            raise InvalidArgument(
                f"content cannot be a {type(data).__name__}; give bytes, a Path, a binary file or a numpy array"
            )
        return Body(lambda: _counted(data, checksum), None, repeatable=False), checksum
    start, length = extent(data)
    if length is None:
        return Body(lambda: _counted(iter(lambda: data.read(PIECE), b""), checksum), None, repeatable=False), checksum

    def again() -> Iterator[Any]:
        data.seek(start)
        checksum.reset()
        return _counted(_exactly(data, length), checksum)

    return Body(again, length), checksum


def _counted(pieces: Iterable[Any], checksum: Checksum) -> Iterator[Any]:
    try:
        for piece in pieces:
            if not isinstance(piece, bytes):
                piece = memoryview(piece).cast("B")  # the length of an array is not that of its bytes
            checksum.update(piece)
            yield piece
    except OSError as e:
        raise SourceError(f"the content cannot be read: {e}") from e


def _exactly(file: Any, length: int) -> Iterator[bytes]:
    while length > 0:
        piece = file.read(min(PIECE, length))
        if not piece:
            raise OSError(f"it ends {length} bytes too early; was it changed meanwhile?")
        length -= len(piece)
        yield piece
