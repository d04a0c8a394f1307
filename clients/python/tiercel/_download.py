"""Reads content into memory or into a file, and verifies it.

A file of a release must have the argument `sha256`, or else the hash that the response states.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
import shutil
import tempfile
import uuid
from typing import Any, BinaryIO, Dict, Optional, Union

from ._calls import Calls
from ._crc32c import Checksum
from ._reading import Reading
from ._root import copy_mode
from .errors import Corrupt, InvalidArgument, PreconditionFailed
from .types import FileInfo


def content(
    calls: Calls,
    target: str,
    start: int,
    end: Optional[int],
    if_match: Optional[str],
    release: Optional[str],
    sha256: str,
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
        if release:
            _check_hash(target, hashlib.sha256(data), sha256, answer.headers)
    return data


def check(data: bytes, want: str, target: str) -> None:
    checksum = Checksum()
    checksum.update(data)
    if not checksum.matches(want):
        raise Corrupt(f"{target} arrived with the checksum {checksum.text()} instead of {want}")


def _check_hash(path: str, got: Any, sha256: str, headers: Any) -> None:
    if got.hexdigest() != (sha256 or headers.get("X-Storage-Sha256")):
        raise Corrupt(f"{path} lacks the SHA-256 that its release states; it changed in transit or in the store")


def spooled(calls: Calls, path: str, target: str, to: BinaryIO, release: Optional[str], sha256: str) -> FileInfo:
    """Writes to a file object only after the verification."""
    with tempfile.SpooledTemporaryFile(16 << 20) as file:
        info = _copy(calls, path, target, file, release, sha256)
        file.seek(0)
        shutil.copyfileobj(file, to)
    return info


def to_file(
    calls: Calls,
    path: str,
    target: str,
    to: Union[str, "os.PathLike[str]", BinaryIO],
    release: Optional[str],
    sha256: str,
) -> FileInfo:
    if not isinstance(to, (str, os.PathLike)):
        return _copy(calls, path, target, to, release, sha256)
    place = os.path.abspath(os.fspath(to))
    part = f"{place}.{uuid.uuid4().hex[:8]}.part"
    try:
        with open(part, "xb") as file:
            with contextlib.suppress(OSError):
                copy_mode(os.stat(place), file)
            info = _copy(calls, path, target, file, release, sha256)
        os.replace(part, place)
    except BaseException:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(part)
        raise
    return info


def _copy(calls: Calls, path: str, target: str, file: Any, release: Optional[str], sha256: str) -> FileInfo:
    """Writes the content to a file object. Every byte is of the version that was there at first."""
    checksum, digest = Checksum(), hashlib.sha256()

    def write(data: Any) -> None:
        file.write(data)
        checksum.update(data)
        if release:
            digest.update(data)

    reading = Reading(calls, target, release, 0)
    with reading.open({}) as answer:
        info = FileInfo.of_headers(path, answer.size, answer.headers)
        reading.copy(answer, write)
    if not checksum.matches(info.checksum_crc32c):
        raise Corrupt(f"{path} arrived with the checksum {checksum.text()} instead of {info.checksum_crc32c}")
    if release:
        _check_hash(path, digest, sha256, answer.headers)
    return info
