"""Reads one version of a file: from its holders if possible, and from where a connection broke."""

from __future__ import annotations

import bisect
import collections
import contextlib
import io
import json
import time
from concurrent.futures import Future
from typing import Any, Callable, Deque, Dict, List, Optional, Tuple

from ._calls import Backoff, Calls
from ._crc32c import native
from ._http import Answer
from ._peers import DISCOVER_BYTES, SPREAD_BYTES, Route, background
from .errors import NotFound, OutcomeUnknown, PreconditionFailed

# Small steps stay in the processor's cache. Without the package crc32c, they make downloads wait for the GIL.
STEP = 256 << 10 if native else 4 << 20
MEASURED_STEP = 256 << 10  # from a peer, so that a slow one is noticed soon
PIECE_BYTES = 4 << 20  # a large download is read from its holders in ranges of this size
# An idle answer is read a little now and then, so that its node keeps the version pinned.
KEEP_ALIVE_BYTES, KEEP_ALIVE_SECONDS = 256 << 10, 10.0

Write = Callable[[Any], Any]


class Reading:
    """One download. Call `open`, and then `copy`."""

    def __init__(self, calls: Calls, target: str, release: Optional[str], start: int) -> None:
        self._calls, self._target, self._release = calls, target, release
        self._at = self._end = start  # of the bytes that are still to be written
        self._etag, self._stopped = "", False
        self._writing = False  # stays set after an error of the sink, which may itself be an upload
        self._route = Route(small=True)
        self._ends: List[int] = []  # of the located ranges
        self._holders: List[List[str]] = []

    def open(self, headers: Dict[str, str], whole: bool = False) -> Answer:
        """Returns the answer with the content. With `whole` it has been read and closed, unless it can be spread."""
        calls, query = self._calls, {"release": self._release}
        locate = {**query, "locate": "true"} if calls.peers.want_locations() else query
        answer = calls.call("GET", self._target, query=locate, headers=headers, whole=whole, route=self._route)
        if answer.status != 300:
            if answer.size < DISCOVER_BYTES:  # large content without locations cannot be spread
                calls.discover(answer.size)
            return answer
        for found in json.loads(answer.data)["ranges"]:
            self._ends.append(found["offset_bytes"] + found["length_bytes"])
            self._holders.append(found["node_ids"])
        calls.discover(DISCOVER_BYTES)
        self._route = self._piece(self._at)[1]
        return calls.call("GET", self._target, query=query, headers=headers, route=self._route)

    def _piece(self, at: int) -> Tuple[int, Route]:
        """Returns end and route of the piece at an offset. It ends where the holders change, unless it is tiny."""
        end, i = min(self._end, at + PIECE_BYTES), bisect.bisect_right(self._ends, at)
        if i == len(self._ends):
            return end, Route()
        return min(end, max(self._ends[i], at + SPREAD_BYTES)), Route(self._holders[i])

    def copy(self, answer: Answer, sink: Write) -> None:
        """Passes the content of an open answer to `sink`, in order."""

        def write(data: Any) -> None:
            self._writing = True
            sink(data)
            self._at, self._writing = self._at + len(data), False

        self._end, self._etag = self._at + answer.size, answer.headers["ETag"]
        self._release = answer.headers.get("X-Storage-Release-Id") or self._release
        backoff = Backoff(self._calls.settings.patience)
        with answer:
            intact, step = True, MEASURED_STEP
            while intact and self._at < self._end:
                rest = self._end - self._at
                divisible = self._ends and rest > 2 * PIECE_BYTES
                if divisible and self._calls.discover(0):
                    return self._copy_pieces(answer, write)
                length = min(rest, step) if divisible else rest  # late probes may succeed at any time
                step = min(2 * step, PIECE_BYTES)
                intact = self._receive(answer, length, self._route, write, backoff) == length
        self._fetch(self._at, self._end, self._route, write)

    def _copy_pieces(self, whole: Answer, write: Write) -> None:
        """Reads from several nodes. `whole` is left almost unread, and takes over if the file is replaced."""
        whole.detach()
        at, touched, intact = self._at, time.monotonic(), True

        def advance(to: int, sink: Write = len) -> bool:
            nonlocal at, touched, intact
            if intact:
                with contextlib.suppress(OutcomeUnknown):
                    at += self._receive(whole, to - at, Route(), sink, Backoff(0))
            touched, intact = time.monotonic(), intact and at == to
            return intact

        def keep_alive() -> None:  # the pieces must not wait for it: its node may have become unreachable
            nonlocal reading
            if reading.done() and time.monotonic() - touched >= KEEP_ALIVE_SECONDS:
                reading = background(advance, min(self._at, at + KEEP_ALIVE_BYTES))

        reading: Future[bool] = Future()
        reading.set_result(True)
        try:
            self._read_pieces(write, keep_alive)
        except (PreconditionFailed, NotFound):
            if self._writing or not (reading.result() and advance(self._at) and advance(self._end, write)):
                raise
        finally:
            if not reading.done():
                whole.interrupt()
                reading.exception()  # waits

    def _read_pieces(self, write: Write, written: Callable[[], None]) -> None:
        """Reads ahead as far as the client has buffers, and needs none to make progress."""
        peers, ahead = self._calls.peers, self._at
        queue: Deque[Future[bytes]] = collections.deque()
        try:
            while self._at < self._end:
                width = self._calls.discover(0)
                while ahead < self._end and len(queue) < 2 * width and peers.take_buffer(PIECE_BYTES):
                    end, route = self._piece(ahead)
                    queue.append(background(self._buffered, ahead, end, route))
                    ahead = end
                if queue:
                    write(queue[0].result())
                    queue.popleft()
                    peers.give_buffer(PIECE_BYTES)
                else:
                    ahead, route = self._piece(ahead)
                    self._fetch(self._at, ahead, route, write)
                written()
        finally:
            self._stopped = True
            while queue:
                queue.pop().add_done_callback(lambda _: peers.give_buffer(PIECE_BYTES))

    def _buffered(self, at: int, end: int, route: Route) -> bytes:
        buffer = io.BytesIO()

        def write(data: Any) -> None:
            if self._stopped:
                raise InterruptedError("the download has ended")
            buffer.write(data)

        self._fetch(at, end, route, write)
        return buffer.getvalue()

    def _fetch(self, at: int, end: int, route: Route, write: Write) -> None:
        """Reads a range. After a failure it asks for the missing bytes only."""
        backoff, query = Backoff(self._calls.settings.patience), {"release": self._release}
        replaced = f"{self._target.removeprefix('/files')} was replaced while it was read; read it again"
        while at < end:
            headers = {"Range": f"bytes={at}-{end - 1}", "If-Match": self._etag}
            try:
                answer = self._calls.call("GET", self._target, query=query, headers=headers, route=route)
            except PreconditionFailed as e:
                raise PreconditionFailed(replaced, request_id=e.request_id) from e
            with answer:
                span = answer.headers.get("Content-Range", "").partition("/")[0]
                if (answer.headers["ETag"], span, answer.size) != (self._etag, f"bytes {at}-{end - 1}", end - at):
                    raise PreconditionFailed(replaced)
                at += self._receive(answer, end - at, route, write, backoff)

    def _receive(self, answer: Answer, length: int, route: Route, write: Write, backoff: Backoff) -> int:
        """Copies up to `length` bytes, and returns how many. After fewer, the rest needs a new request."""
        buffer = memoryview(bytearray(min(length, MEASURED_STEP if route.last else STEP)))
        peers, read, waited = self._calls.peers, 0, 0.0
        while read < length:
            began = time.monotonic()
            try:
                n = answer.readinto(buffer[: length - read])
            except OSError as e:
                if not peers.avoid(route):
                    backoff.wait(OutcomeUnknown(f"the download broke off: {e}"))
                break
            read, waited = read + n, waited + time.monotonic() - began
            write(buffer[:n])
            backoff.moved()
            if peers.too_slow(route, read, length, waited):
                break
        return read
