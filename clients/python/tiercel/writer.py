"""Stores many small files quickly."""

from __future__ import annotations

import os
import threading
import time
import warnings
from collections import deque
from typing import Any, Callable, Deque, List, Optional, Set, Tuple, Union

from . import _npy
from ._files import Files
from ._post import post
from ._records import MAX_BYTES, Batch
from .errors import InvalidArgument, TiercelError, WriteFailed
from .types import Tier

BATCH_BYTES = 2 << 20
BATCH_ITEMS = 1024
LINGER_SECONDS = 0.2  # a slow producer's items wait no longer than this
MAX_FAILED = 10_000
_TIERS = {1: 1, 2: 2, 3: 3, "critical": 1, "important": 2, "rebuildable": 3, None: 0}

_forks = 0  # between the first process and this one; cheaper to look at than os.getpid


def _forked() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forked)


class Writer:
    """Collects files into batches and sends these over a few connections.

        with client.writer("/vectors/") as w:
            for key, vector in vectors:
                w.add(f"{key}.npy", vector)

    `add` waits while `max_inflight` bytes are not acknowledged. When the `with` block ends without an exception, every
    item is stored, or WriteFailed says which are not. `flush` makes sure of the same in between. `written` counts the
    items that the cluster has acknowledged. Two versions of a path are stored in the order of their `add`.

    When the block ends by an exception, items that were not sent are dropped.

    A batch whose connection broke is sent again, and the first one may still be carried out up to a minute later. A
    path that is written a second time within that minute can then have its older content. Where that matters, use put.
    """

    def __init__(
        self,
        client: Files,
        prefix: str = "/",
        *,
        tier: Optional[Tier] = None,
        max_inflight: int = 64 << 20,
        connections: int = 3,
        progress: Union[bool, Callable[[int], Any]] = False,
    ) -> None:
        self.written = 0
        self.failed: List[Tuple[str, TiercelError]] = []
        """Path, relative to the prefix, and error of each item that was refused."""
        self._client, self._prefix, self._tier, self._max_inflight = client, prefix, tier, max_inflight
        self._query = {"prefix": prefix, **({"tier": str(tier)} if tier is not None else {})}
        self._changed = threading.Condition()
        self._batch, self._begun = Batch(), 0.0
        self._ready: Deque[Batch] = deque()
        self._names: Set[str] = set()  # not acknowledged yet
        self._inflight = 0  # bytes not acknowledged yet
        self._closed = False
        self._broken: Optional[TiercelError] = None
        self._forks = _forks
        self._progress, self._bar = _progress(progress)
        self._threads = [
            threading.Thread(target=self._run, name="tiercel-writer", daemon=True) for _ in range(connections)
        ]
        for thread in self._threads:
            thread.start()

    def add(self, name: str, data: Any, *, tier: Optional[Tier] = None, wait: bool = True) -> bool:
        """Stores `data`, bytes or a numpy array, as `name` below the writer's prefix. Returns before it is stored.

        With `wait=False` it returns False, and has done nothing, if it would have to wait."""
        if self._forks != _forks:  # checked before locking: a forked child may inherit a held lock
            raise RuntimeError("this writer belongs to the process that made it; make another one after a fork")
        number = _TIERS.get(tier, 0)
        if not number and tier is not None:
            raise InvalidArgument(f"the tier {tier!r} is unknown; it is 1 (critical), 2 (important) or 3 (rebuildable)")
        name = name[1:] if name.startswith("/") else name  # the same place, and the same order
        header = b""
        if _npy.is_array(data):
            header, data = _npy.parts(data)
            size = len(header) + data.nbytes
        elif isinstance(data, (bytes, bytearray, memoryview)):
            size = memoryview(data).nbytes
        else:
            raise InvalidArgument(f"the content of {name!r} is a {type(data).__name__}; give bytes or a numpy array")
        if size > MAX_BYTES:
            if wait:
                self._add_large(name, header + bytes(data), tier)
            return wait
        with self._changed:
            if not wait and (name in self._names or self._full(size) or self._broken):
                return False
            if name in self._names:
                self._drain()  # connections may overtake each other
            while self._full(size) and not self._broken:
                self._hand_over()
                self._changed.wait()
            self._check()
            if not self._batch.names:
                self._begun = time.monotonic()
                self._changed.notify_all()  # a thread sees to it that it does not wait for long
            before = len(self._batch.body)
            self._batch.add(name, header, data, size, number)
            self._names.add(name)
            self._inflight += len(self._batch.body) - before
            if len(self._batch.body) >= BATCH_BYTES or len(self._batch) >= BATCH_ITEMS:
                self._hand_over()
        return True

    def _add_large(self, name: str, data: bytes, tier: Optional[Tier]) -> None:
        """Immediately stores a file that is too large for a batch, in a separate request."""
        with self._changed:
            self._check()
            if name in self._names:
                self._drain()
        try:
            self._client.put(
                self._prefix.rstrip("/") + "/" + name.lstrip("/"), data, tier=tier if tier is not None else self._tier
            )
        except TiercelError as e:
            with self._changed:
                self.failed.append((name, e))
        else:
            with self._changed:
                self._stored(1)

    def flush(self) -> None:
        """Waits until each item is stored. Raises WriteFailed if some were not, now or before."""
        with self._changed:
            self._drain()
            if self.failed:
                raise self._failure()

    def close(self) -> None:
        """Flushes and ends the writer."""
        if self._closed:
            return
        try:
            self.flush()
        finally:
            self._end()

    def __enter__(self) -> Writer:
        return self

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        if kind is None:
            self.close()
        else:
            self._end()

    def _end(self) -> None:
        with self._changed:
            self._closed = True
            self._ready.clear()
            self._changed.notify_all()
        if self._bar is not None:
            self._bar.close()

    # With the lock held

    def _full(self, size: int) -> bool:
        return self._inflight > 0 and self._inflight + size > self._max_inflight

    def _check(self) -> None:
        if self._closed:
            raise ValueError("the writer is closed")
        if self._broken or len(self.failed) >= MAX_FAILED:
            self._finish()
            raise self._failure()

    def _failure(self) -> WriteFailed:
        path, first = self.failed[0]
        return WriteFailed(
            f"{self.written} items were stored and {len(self.failed)} were not acknowledged; "
            f"the first is {path!r}: {first}",
            failed=self.failed,
        )

    def _hand_over(self) -> None:
        if self._batch.names:
            self._ready.append(self._batch)
            self._batch = Batch()
            self._changed.notify_all()

    def _drain(self) -> None:
        """Waits until no request is in flight."""
        self._check()
        self._finish()

    def _finish(self) -> None:
        self._hand_over()
        while self._inflight:
            self._changed.wait()

    def _stored(self, n: int) -> None:
        self.written += n
        if self._progress:
            self._progress(n)

    # The threads

    def _run(self) -> None:
        while True:
            batch = self._next()
            if batch is None:
                return
            self._send(batch)

    def _next(self) -> Optional[Batch]:
        """Returns the next batch, a small one if its items have waited long enough; None when the writer is closed."""
        with self._changed:
            while not self._closed:
                if self._ready:
                    return self._ready.popleft()
                wait = None
                if self._batch.names:
                    wait = self._begun + LINGER_SECONDS - time.monotonic()
                    if wait <= 0:
                        self._hand_over()
                        continue
                self._changed.wait(wait)
        return None

    def _send(self, batch: Batch) -> None:
        def stored(n: int) -> None:
            with self._changed:
                self._stored(n)

        broken = self._broken
        if broken:
            refused = [(name, broken) for name in batch.names]
        else:
            try:
                refused, broken = post(self._client._calls, batch, self._query, stored)
            except Exception as e:  # of the progress callback, for example; nobody may wait for this batch for ever
                broken = TiercelError(f"the writer failed: {e!r}")
                refused = [(name, broken) for name in batch.names]
        with self._changed:
            self._broken = self._broken or broken
            self.failed.extend(refused)
            self._names.difference_update(batch.names)
            self._inflight -= len(batch.body)
            self._changed.notify_all()


def _progress(wanted: Union[bool, Callable[[int], Any]]) -> Tuple[Optional[Callable[[int], Any]], Any]:
    """Returns what hears of stored items, and the bar to close at the end."""
    if callable(wanted) or not wanted:
        return wanted or None, None
    try:
        from tqdm.auto import tqdm
    except ImportError:
        warnings.warn("progress=True needs tqdm: pip install tqdm", stacklevel=4)
        return None, None
    bar = tqdm(unit=" files", unit_scale=True)
    return bar.update, bar
