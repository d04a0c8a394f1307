"""Reads content, and continues where a connection broke."""

from __future__ import annotations

import contextlib
import os
import uuid
from typing import Any, BinaryIO, Dict, Optional, Union

from ._calls import Backoff, Calls
from ._crc32c import Checksum, native
from .errors import Corrupt, InvalidArgument, OutcomeUnknown, PreconditionFailed, TiercelError
from .types import FileInfo

# Small pieces stay in the processor's cache. Without the package crc32c, they make downloads wait for the GIL.
PIECE = 256 << 10 if native else 4 << 20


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
    answer = calls.call("GET", target, query={"release": release}, headers=headers, whole=True)
    if not part:
        check(answer.data, answer.headers["X-Checksum-Crc32c"], target)
    return answer.data


def check(data: bytes, want: str, target: str) -> None:
    checksum = Checksum()
    checksum.update(data)
    if not checksum.matches(want):
        raise Corrupt(f"{target} arrived with the checksum {checksum.text()} instead of {want}")


def _broken(e: OSError) -> TiercelError:
    return OutcomeUnknown(f"the download broke off: {e}")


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
    info: Optional[FileInfo] = None
    backoff, checksum, at = Backoff(calls.settings.patience), Checksum(), 0
    while info is None or at < info.size_bytes:
        headers = {"Range": f"bytes={at}-", "If-Match": info.etag} if info else {}
        try:
            answer = calls.call("GET", target, query={"release": release}, headers=headers)
        except PreconditionFailed as e:
            raise PreconditionFailed(
                f"{path} was replaced while it was read; read it again", request_id=e.request_id
            ) from e
        with answer:
            info = info or FileInfo.of_headers(path, answer.size, answer.headers)
            release = info.release_id or release
            buffer = memoryview(bytearray(min(info.size_bytes, PIECE)))
            while at < info.size_bytes:
                try:
                    n = answer.readinto(buffer)
                except OSError as e:
                    backoff.wait(_broken(e))
                    break
                file.write(buffer[:n])
                checksum.update(buffer[:n])
                at += n
                backoff.moved()
    if not checksum.matches(info.checksum_crc32c):
        raise Corrupt(f"{path} arrived with the checksum {checksum.text()} instead of {info.checksum_crc32c}")
    return info
