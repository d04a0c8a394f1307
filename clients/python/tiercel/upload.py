"""Uploads that pause and resume."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import io
import os
import socket
import stat
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import Any, Callable, Dict, Iterator, Mapping, Optional, Protocol, Set, Tuple, Union

from ._body import extent
from ._calls import Calls, SourceError
from ._crc32c import join
from ._peers import background
from .errors import Conflict, InvalidArgument, NotFound, PreconditionFailed, QuotaExceeded, TiercelError
from .types import Receipt

# The first parts of a file have PART_BYTES. Later ones grow, so that 10,000 parts hold the largest file.
PART_BYTES = 16 << 20
PARTS_OF_A_SIZE = 128


class Upload:
    """A file that is stored in parts; see Client.upload. It may pause for days, and another process may continue it."""

    def __init__(self, calls: Calls, state: Mapping[str, Any], conditions: Mapping[str, str]) -> None:
        self.id: str = state["upload_id"]
        self.path: str = state["path"]
        self._calls, self._conditions = calls, conditions
        self._parts: Dict[int, Any] = {part["number"]: part for part in state.get("parts", ())}
        self._appended: Optional[int] = None  # the number of the newest part, if append has stored it

    @property
    def parts(self) -> int:
        """How many parts have arrived without a gap. A producer continues from there."""
        return next(n for n in range(len(self._parts) + 1) if n + 1 not in self._parts or n == self._appended)

    @property
    def size_bytes(self) -> int:
        """The size of those parts."""
        return sum(self._parts[n + 1]["size_bytes"] for n in range(self.parts))

    def append(self, data: Union[bytes, bytearray, memoryview]) -> None:
        """Stores the next part. When this returns, it is as durable as a file of the upload's tier.

        `parts` grows by one, also when this fills a gap: the parts after the gap have to be appended again.
        """
        number = self.parts + 1
        self._send(number, data)
        self._appended = number

    def put_part(self, number: int, data: Union[bytes, bytearray, memoryview]) -> None:
        """Stores the part with a number from 1 to 10,000, unless it has arrived with the same SHA-256."""
        self._send(number, data)
        self._appended = None

    def _send(self, number: int, data: Union[bytes, bytearray, memoryview]) -> None:
        view = memoryview(data)
        content = view.cast("B") if view.c_contiguous and view.nbytes else memoryview(view.tobytes())
        digest = hashlib.sha256(content).digest()
        if self._parts.get(number, {}).get("sha256") != digest.hex():
            headers = {"Content-Digest": f"sha-256=:{base64.b64encode(digest).decode()}:"}
            self._parts[number] = self._calls.json(
                "PUT", f"/uploads/{self.id}", content, query={"part": str(number)}, headers=headers
            )

    def complete(self, last: Optional[int] = None) -> Receipt:
        """Makes the file of all parts, or of the parts 1 to `last`. The upload stays open after a refusal.

        Raises Conflict if a part is missing, or if another client has replaced one.
        """
        if not self._parts and last is None:
            self.append(b"")
        if last is None and self._appended and self._appended < max(self._parts):
            raise Conflict(
                f"{self.path} has older parts after part {self._appended}; append them again, or name the last part"
            )
        size = crc = 0
        for number in range(1, (max(self._parts) if last is None else last) + 1):
            part = self._parts.get(number)
            if part is None:
                raise Conflict(f"part {number} of {self.path} has not been stored")
            size += part["size_bytes"]
            crc = join(crc, int.from_bytes(base64.b64decode(part["checksum_crc32c"]), "big"), part["size_bytes"])
        checksum = base64.b64encode(crc.to_bytes(4, "big")).decode()
        whole = {"path": self.path, "size_bytes": size, "checksum_crc32c": checksum}
        try:
            return Receipt.of(self._calls.json("POST", f"/uploads/{self.id}/complete", whole, headers=self._conditions))
        except Conflict as e:
            self._parts.pop(int(e.details.get("missing_part", 0)), None)  # the cluster has lost it
            raise


class Sender:
    """Sends the parts of an upload, one for each node at a time, as far as the client's buffers allow."""

    def __init__(self, upload: Upload) -> None:
        self.upload, self._calls = upload, upload._calls
        self._running: Set[Future[None]] = set()

    def send(self, number: int, data: Union[bytes, memoryview]) -> None:
        """Begins to store a part. It may raise the error of an earlier one."""
        peers = self._calls.peers
        while len(self._running) >= self._calls.discover(len(data)) or not peers.take_buffer(len(data)):
            if not self._running:
                return self.upload.put_part(number, data)
            self._collect()

        def store() -> None:
            try:
                self.upload.put_part(number, data)
            finally:
                peers.give_buffer(len(data))

        self._running.add(background(store))

    def _collect(self) -> None:
        done, self._running = wait(self._running, return_when=FIRST_COMPLETED)
        for part in done:
            if part.exception():
                self.settle()
                part.result()

    def finish(self) -> None:
        """Returns when all parts are stored."""
        while self._running:
            self._collect()

    def settle(self) -> None:
        """Waits for the parts in flight, and ignores their errors."""
        wait(self._running)


def _cut(size: int) -> Iterator[Tuple[int, int]]:
    """Yields offset and length of each part of a file; an empty file has one."""
    at = count = 0
    while at < size or not count:
        length = min(size - at, PART_BYTES * (1 + count // PARTS_OF_A_SIZE))
        yield at, length
        at, count = at + length, count + 1


class _Uploads(Protocol):
    """The part of Client that upload_file uses."""

    @property
    def upload(self) -> Callable[..., Upload]: ...

    def abort_upload(self, upload_id: str) -> None: ...


def upload_file(
    client: _Uploads, path: str, source: Union[str, "os.PathLike[str]"], options: Dict[str, Any]
) -> Receipt:
    key = hashlib.sha256(os.fsencode(socket.gethostname() + "\0" + os.path.abspath(source))).hexdigest()
    with open(source, "rb") as file:
        if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            raise SourceError(f"{source} is not a regular file, so its upload cannot resume; store it with put")
        try:
            upload = client.upload(path, key, **options)
        except Conflict as e:  # it was begun with other options
            if "upload_id" not in e.details:
                raise
            client.abort_upload(e.details["upload_id"])
            upload = client.upload(path, key, **options)
        try:
            return _store_file(upload, file)
        except (PreconditionFailed, QuotaExceeded):
            with contextlib.suppress(NotFound):
                client.abort_upload(upload.id)
            raise


def put_in_parts(client: _Uploads, calls: Calls, path: str, data: Any, options: Dict[str, Any]) -> Optional[Receipt]:
    """Spreads a large memoryview or local file over the nodes. Returns None if a single PUT has to store it."""
    start, size = 0, len(data) if isinstance(data, memoryview) else None
    if isinstance(data, (io.BufferedReader, io.BufferedRandom, io.BytesIO)):
        start, size = extent(data)
    if not size or size <= 2 * PART_BYTES or not calls.discover(size):
        return None
    try:
        upload = client.upload(path, **options)
        try:
            return _store(upload, size, lambda at, length: _read(data, start + at, length), lambda: None)
        except BaseException:
            with contextlib.suppress(TiercelError):  # an idle upload expires
                client.abort_upload(upload.id)
            raise
    except (QuotaExceeded, InvalidArgument):  # parts count in addition to the old file, and allow less metadata
        if not isinstance(data, memoryview):
            data.seek(start)
        return None


def _read(source: Any, at: int, length: int) -> Any:
    if isinstance(source, memoryview):
        return source[at : at + length]
    source.seek(at)
    data = source.read(length)
    if len(data) < length:
        raise SourceError("the file changed while it was read, so it was not stored; upload it again")
    return data


def _store_file(upload: Upload, file: Any) -> Receipt:
    before = os.fstat(file.fileno())

    def check() -> None:
        after = os.fstat(file.fileno())
        if (after.st_size, after.st_mtime_ns) != (before.st_size, before.st_mtime_ns):
            raise SourceError(f"{file.name} changed while it was read, so it was not stored; upload it again")
        file.seek(before.st_size)
        if file.read(1):
            raise SourceError(f"{file.name} is longer than its reported size, so it was not stored")

    return _store(upload, before.st_size, lambda at, length: _read(file, at, length), check)


def _store(upload: Upload, size: int, read: Callable[[int, int], Any], check: Callable[[], None]) -> Receipt:
    """Sends the parts and completes the upload. A part that the cluster has lost meanwhile is sent once more."""
    parts = dict(enumerate(_cut(size), 1))
    due, resent, sender = list(parts), set(), Sender(upload)
    while True:
        for number in due:
            sender.send(number, read(*parts[number]))
        sender.finish()
        check()
        try:
            return upload.complete(len(parts))
        except Conflict as e:
            lost = int(e.details.get("missing_part", 0))
            if lost not in parts or lost in resent:
                raise
            due = [lost]
            resent.add(lost)
