"""Reads many small files with few requests."""

from __future__ import annotations

import dataclasses
import hashlib
import io
import itertools
import json
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, Callable, Dict, Iterable, Iterator, List, Optional, Tuple, Union

from . import _npy
from ._calls import Backoff, Calls
from ._http import Answer
from ._manifest import Pinned
from ._tar import BLOCK, entries
from .errors import AMBIGUOUS, NOTHING_DONE, Corrupt, InvalidArgument, NotFound, OutcomeUnknown, TiercelError

if TYPE_CHECKING:
    import numpy as np

PATHS = 1024  # of one request
GATHER_BYTES = 4 << 20  # of one answer that is held in memory
CONNECTIONS = 3

Piece = Optional[Dict[str, int]]  # the range of each file, as the API takes it


@dataclasses.dataclass
class _What:
    """What is read of each path."""

    piece: Piece = None
    release: Optional[str] = None
    pinned: Optional[Pinned] = None  # the verified files of `release`


def read_many(
    calls: Calls,
    paths: Iterable[str],
    missing_ok: bool,
    piece: Piece,
    release: Optional[str],
    pinned_at: Callable[[str], Optional[Pinned]],
) -> Iterator[Tuple[str, Optional[bytes]]]:
    """`pinned_at` returns the verified release that has a path, or None if there is nothing to verify."""
    rest, what = iter(paths), None
    while group := list(itertools.islice(rest, PATHS)):
        what = what or _What(piece, release, None if piece else pinned_at(group[0]))
        for path, entry in zip(group, _read(calls, group, what)):
            # A file does not count as missing because its whole release has been deleted.
            missing = isinstance(entry, NotFound) and entry.details.get("reason") != "no_release"
            if isinstance(entry, TiercelError) and not missing:
                raise _about(path, entry)
            content = None if isinstance(entry, TiercelError) else entry
            if what.pinned:
                _verify(what.pinned, path, content)
            if isinstance(entry, TiercelError) and not missing_ok:
                raise _about(path, entry)
            yield path, content


def _verify(pinned: Pinned, path: str, content: Optional[bytes]) -> None:
    """Raises Corrupt unless the release has this content at the path, or no file if it is None."""
    listed = pinned.files[path].sha256 if path in pinned.files else None
    if listed != (None if content is None else hashlib.sha256(content).hexdigest()):
        raise Corrupt(f"{path} differs from the release {pinned.release.id}; the server or a proxy changed it")


def _about(path: str, error: TiercelError) -> TiercelError:
    error.message = f"{path}: {error.message}"
    return error


def _ask(calls: Calls, paths: List[str], what: Optional[_What] = None, whole: bool = False) -> Answer:
    what = what or _What()
    body = {"paths": paths, "ranges": [what.piece]} if what.piece else {"paths": paths}
    query = {"release": what.release}
    answer = calls.call("POST", "/batch/read", query=query, body=json.dumps(body).encode(), whole=whole)
    # Later requests ask for the id, because a name such as "latest" may mean another release by then.
    if what.release is not None and not what.pinned:
        what.release = answer.headers.get("X-Storage-Release-Id", what.release)
    return answer


def _again(entry: Union[bytes, TiercelError]) -> bool:
    return isinstance(entry, TiercelError) and (entry.code in NOTHING_DONE or entry.code in AMBIGUOUS)


def _read(calls: Calls, paths: List[str], what: Optional[_What] = None) -> Iterator[Union[bytes, TiercelError]]:
    """Yields the content of each path, or why there is none. What may succeed later is tried again."""
    at, backoff = 0, Backoff(calls.settings.patience)
    while at < len(paths):
        with _ask(calls, paths[at:], what) as answer:
            found = entries(io.BufferedReader(answer, 256 << 10), lambda: calls.check_stale(answer.server))
            while at < len(paths):
                try:
                    entry = next(found)
                except OSError as e:
                    backoff.wait(OutcomeUnknown(f"the answer broke off: {e}"))
                    break
                if _again(entry):
                    assert isinstance(entry, TiercelError)
                    backoff.wait(entry)
                    break
                yield entry
                at += 1
                backoff.moved()


def gather(calls: Calls, paths: List[str], out: Optional[np.ndarray]) -> np.ndarray:
    import numpy as np

    if not paths:
        raise InvalidArgument("there are no paths, so the shape of the array is unknown")
    first = next(_read(calls, paths[:1]))
    if isinstance(first, TiercelError):
        raise _about(paths[0], first)
    shape, _, dtype, begin = _header(paths[0], first)
    whole = (len(paths), *shape)
    rows = np.empty(whole, dtype) if out is None else out
    if rows.shape != whole or rows.dtype != dtype or not rows.flags.c_contiguous:
        raise InvalidArgument(f"out must be a C-contiguous array of shape {whole} and type {dtype}")
    header, size = first[:begin], len(first)
    step = max(1, min(PATHS, GATHER_BYTES // size))
    starts = range(0, len(paths), step)

    def fill(start: int) -> None:
        _fill(calls, paths[start : start + step], rows[start : start + step], header, size)

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        for _ in pool.map(fill, starts):
            pass
    return rows


def _header(path: str, data: bytes) -> Any:
    try:
        return _npy.read_header(data)
    except ValueError as e:
        raise InvalidArgument(f"{path} is no .npy file: {e}") from e


def _fill(calls: Calls, paths: List[str], out: np.ndarray, header: bytes, size: int) -> None:
    """Reads files into the rows of out. If all have the same header, as is usual, numpy copies them in bulk."""
    import numpy as np

    answer = _ask(calls, paths, whole=True)
    archive = answer.data
    stride = BLOCK + size + -size % BLOCK
    if len(archive) == stride * len(paths) + 2 * BLOCK and b"'fortran_order': False" in header:
        rows = np.frombuffer(archive, np.uint8, stride * len(paths)).reshape(len(paths), stride)
        if (
            (rows[:, 124:136] == np.frombuffer(b"%011o\0" % size, np.uint8)).all()
            and (rows[:, 156] == ord("0")).all()
            and (rows[:, BLOCK : BLOCK + len(header)] == np.frombuffer(header, np.uint8)).all()
        ):
            out.reshape(len(paths), -1).view(np.uint8)[:] = rows[:, BLOCK + len(header) : BLOCK + size]
            return
    found = list(entries(io.BytesIO(archive), lambda: calls.check_stale(answer.server)))
    if any(map(_again, found)):
        found = list(_read(calls, paths))
    for row, (path, entry) in enumerate(zip(paths, found)):
        if isinstance(entry, TiercelError):
            raise _about(path, entry)
        shape, fortran, dtype, begin = _header(path, entry)
        if shape != out.shape[1:] or dtype != out.dtype:
            raise InvalidArgument(
                f"{path} is {dtype} of shape {shape}, and the first file {out.dtype} of shape {out.shape[1:]}"
            )
        out[row] = np.frombuffer(entry, dtype, offset=begin).reshape(shape, order="F" if fortran else "C")
