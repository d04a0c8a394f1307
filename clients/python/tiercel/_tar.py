"""Reads the tar archive that POST /batch/read answers with: regular files in the order asked for, errors among them."""

from __future__ import annotations

import io
from typing import Callable, Dict, Iterator, Optional, Tuple, Union

from .errors import TiercelError, error_of

BLOCK = 512


def entries(
    stream: io.BufferedIOBase, check_stale: Callable[[], Optional[TiercelError]]
) -> Iterator[Union[bytes, TiercelError]]:
    """Yields the content of each entry, or why there is none. An archive without its end raises ConnectionError.

    A node can lose its master in mid-archive. `check_stale` returns the error for an unchecked entry, if any.
    """
    pax: Dict[str, str] = {}
    while True:
        header = _exactly(stream, BLOCK)
        if header == bytes(BLOCK):
            stream.read()
            return
        size = (
            int(header[124:136].rstrip(b" \0") or b"0", 8)
            if header[124] < 0x80
            else int.from_bytes(header[125:136], "big")
        )
        size = int(pax.get("size", size))
        content = _exactly(stream, size)
        _exactly(stream, -size % BLOCK)
        if header[156:157] == b"x":
            pax = dict(_records(content))
        else:
            code = pax.get("TIERCEL.error")
            stale = check_stale() if "TIERCEL.unchecked" in pax else None
            yield stale or (_error(code, pax) if code else content)
            pax = {}


def _error(code: str, pax: Dict[str, str]) -> TiercelError:
    details = {"reason": pax["TIERCEL.reason"]} if "TIERCEL.reason" in pax else {}
    return error_of(0, {"code": code, "message": pax.get("TIERCEL.message"), "details": details})


def _exactly(stream: io.BufferedIOBase, n: int) -> bytes:
    data = stream.read(n) if n else b""
    if len(data) < n:
        raise ConnectionError("the archive broke off")
    return data


def _records(data: bytes) -> Iterator[Tuple[str, str]]:
    """Yields the records of a PAX header, each "length key=value\\n"."""
    while data:
        length = int(data[: data.index(b" ")])
        key, _, value = data[data.index(b" ") + 1 : length - 1].partition(b"=")
        yield key.decode(), value.decode("utf-8", "replace")
        data = data[length:]
