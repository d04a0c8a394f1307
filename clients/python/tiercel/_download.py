"""Reads content into memory or into a file, and verifies it."""

from __future__ import annotations

import contextlib
import io
import os
import uuid
from typing import Any, BinaryIO, Dict, Optional, Union

from ._calls import Calls
from ._crc32c import Checksum
from ._reading import Reading
from ._sha256 import StatedHash
from .errors import Corrupt, InvalidArgument, PreconditionFailed
from .types import FileInfo


def content(
    calls: Calls, target: str, start: int, end: Optional[int], if_match: Optional[str], release: Optional[str]
) -> bytes:
    if start < 0 or end is not None and end < 0:
        raise InvalidArgument(
            f"the bytes from {start} to {end} are none: both are counted from the beginning of the file"
        )
    if end is not None and end <= start:
        return b""
    headers: Dict[str, str] = {"If-Match": if_match} if if_match else {}
    part = start > 0 or end is not None
    if part:
        headers["Range"] = f"bytes={start}-{'' if end is None else end - 1}"
    reading = Reading(calls, target, release, start)
    answer = reading.open(headers, whole=True)
    data = answer.data
    if not answer.closed and not answer.size:  # a proxy may have removed the length
        with answer:
            data = answer.readall()
    elif not answer.closed:
        try:
            with io.BytesIO() as buffer:
                reading.copy(answer, buffer.write)
                data = buffer.getvalue()
        except PreconditionFailed:  # the caller has seen nothing of the old version
            answer = calls.call("GET", target, query={"release": release}, headers=headers, whole=True)
            data = answer.data
    if not part:
        check(data, answer.headers["X-Checksum-Crc32c"], target)
        stated = StatedHash(answer.headers)
        stated.update(data)
        stated.check(target)
    return data


def check(data: bytes, want: str, target: str) -> None:
    checksum = Checksum()
    checksum.update(data)
    if not checksum.matches(want):
        raise Corrupt(f"{target} arrived with the checksum {checksum.text()} instead of {want}")


def to_file(
    calls: Calls, path: str, target: str, to: Union[str, "os.PathLike[str]", BinaryIO], release: Optional[str]
) -> FileInfo:
    if not isinstance(to, (str, os.PathLike)):
        return _copy(calls, path, target, to, release)
    place = os.path.abspath(os.fspath(to))
    part = f"{place}.{uuid.uuid4().hex[:8]}.part"
    try:
        with open(part, "xb") as file:
            info = _copy(calls, path, target, file, release)
        os.replace(part, place)
    except BaseException:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(part)
        raise
    return info


def _copy(calls: Calls, path: str, target: str, file: Any, release: Optional[str]) -> FileInfo:
    """Writes the content to a file object. Every byte is of the version that was there at first."""
    checksum = Checksum()

    def write(data: Any) -> None:
        file.write(data)
        checksum.update(data)
        stated.update(data)

    reading = Reading(calls, target, release, 0)
    with reading.open({}) as answer:
        info = FileInfo.of_headers(path, answer.size, answer.headers)
        stated = StatedHash(answer.headers)
        reading.copy(answer, write)
    if not checksum.matches(info.checksum_crc32c):
        raise Corrupt(f"{path} arrived with the checksum {checksum.text()} instead of {info.checksum_crc32c}")
    stated.check(path)
    return info
