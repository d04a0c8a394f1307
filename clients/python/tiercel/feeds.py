"""Change feeds, and the iterator that keeps an index equal to a directory."""

from __future__ import annotations

import itertools
import logging
import math
import time
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Generator, Iterator, List, Mapping, Optional, Tuple

from ._calls import FIRST_PAUSE, Backoff, Calls
from .errors import AMBIGUOUS, NOTHING_DONE, Conflict, CursorExpired, InvalidArgument, NotFound, TiercelError
from .types import parse_time

_log = logging.getLogger("tiercel")


@dataclass(frozen=True)
class Feed:
    """A feed records the changes below one directory."""

    prefix: str  # ends with "/"
    keep_seconds: int
    max_bytes: int  # beyond it, the oldest changes are removed early
    created_at: datetime
    changes: int  # that it has now
    bytes: int  # that they take
    oldest_at: Optional[datetime]  # of its first change
    oldest_cursor: str  # precedes its first change
    cursor: str  # follows its last change

    @classmethod
    def of(cls, wire: Mapping[str, Any]) -> Feed:
        return cls(
            wire["prefix"],
            wire["keep_seconds"],
            wire["max_bytes"],
            parse_time(wire["created_at"]),
            wire["changes"],
            wire["bytes"],
            _time(wire.get("oldest_at")),
            wire["oldest_cursor"],
            wire["cursor"],
        )


@dataclass(frozen=True)
class WatchEvent:
    """A change, or a step of Client.watch. Fields that do not apply to its `type` are empty.

    put, delete, attributes   a file has new content, is gone, or has other metadata or another tier
    release          `ref` of the directory `path` now means `release`, or was removed if that is empty
    listing_begins   a listing of all files follows
    listed           one file of the listing; `at` is the time of its last modification
    listing_ends     the consumer deletes every file that it has and that the listing did not contain
    checkpoint       follows each listing and each page of changes, also an empty one whose cursor has advanced.
                     A consumer that collects its writes applies them here, and then saves the cursor

    If `cursor` is not empty, the consumer may save it as soon as it has applied this event and all earlier ones. The
    events of a listing have none.
    """

    type: str
    cursor: str = ""
    path: str = ""
    cause: str = ""  # such as "write", "move" or "publish"
    at: Optional[datetime] = None
    version: int = 0
    size_bytes: Optional[int] = None
    etag: str = ""
    tier: int = 0
    ref: str = ""
    ref_type: str = ""  # "name", "main", "tag" or "branch"
    release: str = ""
    release_id: str = ""

    @classmethod
    def of(cls, wire: Mapping[str, Any]) -> WatchEvent:
        known = {name: value for name, value in wire.items() if name in cls.__dataclass_fields__ and name != "at"}
        return cls(at=_time(wire.get("at")), **known)


@dataclass(frozen=True)
class ChangePage:
    """A page of a feed, in the order in which the changes were made."""

    changes: Tuple[WatchEvent, ...]
    cursor: str  # the next call passes it as `after`, even if the page is empty
    more: bool  # the feed has further changes


class Feeds:
    """The methods of Client for change feeds."""

    _calls: Calls

    def set_feed(self, prefix: str, *, keep_seconds: Optional[int] = None, max_bytes: Optional[int] = None) -> Feed:
        """Creates the feed of a directory, or changes the given limits. A new feed keeps 7 days and 64 MiB."""
        request = {"prefix": prefix, "keep_seconds": keep_seconds, "max_bytes": max_bytes}
        answer = self._calls.json("PUT", "/feeds", {k: v for k, v in request.items() if v is not None})
        for feed in answer["feeds"]:
            if feed["prefix"] == prefix.rstrip("/") + "/":
                return Feed.of(feed)
        raise Conflict(f"another client has removed the feed of {prefix} meanwhile")

    def feeds(self, prefix: str = "/") -> List[Feed]:
        """Returns the feeds that contain `prefix` or are below it."""
        return [Feed.of(feed) for feed in self._calls.json("GET", "/feeds", query={"prefix": prefix})["feeds"]]

    def remove_feed(self, prefix: str, *, missing_ok: bool = False) -> None:
        """Removes the feed of a directory, so that all its cursors expire."""
        try:
            self._calls.call("DELETE", "/feeds", query={"prefix": prefix}).close()
        except NotFound as e:
            if not missing_ok and not e.maybe_done:
                raise

    def changes(self, prefix: str, after: Optional[str] = None, *, wait: float = 0.0) -> ChangePage:
        """Returns one page of the changes below `prefix` that follow a cursor. Most programs need `watch` instead.

        If there are none, the server waits for one for up to `wait` seconds, which do not count against `timeout`.
        Without `after`, the page has only the current cursor. Raises NotFound if no feed contains the prefix, and
        CursorExpired if changes after the cursor may be missing. It ignores `allow_stale`.
        """
        query = {"prefix": prefix, "after": after, "wait": f"{wait:.3f}s"}
        timeout = self._calls.settings.timeout + wait
        page = self._calls.json("GET", "/changes", query=query, timeout=timeout, strict=True)
        return ChangePage(tuple(map(WatchEvent.of, page["changes"])), page["cursor"], page["more"])

    def watch(
        self, prefix: str, *, after: Optional[str] = None, changes_only: bool = False, wait: float = 30.0
    ) -> Iterator[WatchEvent]:
        """Yields the events that keep a copy or an index equal to the files below `prefix`, which a feed must contain.

        Without a saved cursor in `after`, and whenever the cursor has expired, it takes the current cursor and yields
        a listing; see WatchEvent. The changes since that cursor follow in order. They may repeat what the listing has
        shown, so applying an event twice must be harmless. A file may also have changed again or be gone when the
        consumer reads it. A later event then reports that. The consumer must not read the files with `allow_stale`,
        which `watch` itself ignores.

        `changes_only` omits all listings. Without `after` it begins at the current cursor, and an expired cursor raises
        CursorExpired. One request waits for `wait` seconds, which must be below the idle timeout of any proxy.

        It retries through outages of any length, and logs a warning each time `patience` has passed. It raises the
        errors that a retry cannot fix, such as PermissionDenied, or NotFound for a missing feed.
        """
        return itertools.chain.from_iterable(self._watch(prefix, after, changes_only, wait))

    def _watch(self, prefix: str, cursor: Optional[str], changes_only: bool, wait: float) -> Iterator[List[WatchEvent]]:
        """Yields the events of each call. It yields after a failed call, too, so that AsyncClient can cancel it."""
        if wait <= 0:
            raise InvalidArgument("wait must be greater than zero")
        expiries = Backoff(math.inf)
        while True:
            if not cursor:
                # The cursor comes first, so that the feed has every change that the listing misses.
                cursor = (yield from self._until_available(self.changes, prefix)).cursor
                if not changes_only:
                    yield from self._listing(prefix)
                yield [WatchEvent("checkpoint", cursor)]
            began = time.monotonic()
            try:
                page = yield from self._until_available(self.changes, prefix, cursor, wait=wait)
            except CursorExpired as e:
                if changes_only:
                    raise
                # If a feed overflows during each listing, the pauses limit the load of the repeated listings.
                expiries.wait(e)
                cursor = None
                continue
            expiries.moved()
            if page.cursor != cursor:
                cursor = page.cursor
                yield [*page.changes, WatchEvent("checkpoint", cursor)]
            else:
                # A node that is shutting down responds without waiting, which must not cause a busy loop.
                time.sleep(max(0.0, began + FIRST_PAUSE - time.monotonic()))
                yield []

    def _listing(self, prefix: str) -> Iterator[List[WatchEvent]]:
        yield [WatchEvent("listing_begins")]
        query = {"prefix": prefix}
        while True:
            # A stale listing could lack a file that was stored before the cursor, and no change would ever report it.
            page = yield from self._until_available(self._calls.json, "GET", "/files", query=query, strict=True)
            yield [WatchEvent.of({**file, "type": "listed", "at": file["modified_at"]}) for file in page["files"]]
            if not page["next_cursor"]:
                break
            query = {"prefix": prefix, "cursor": page["next_cursor"]}
        yield [WatchEvent("listing_ends")]

    def _until_available(self, read: Any, *args: Any, **options: Any) -> Generator[List[WatchEvent], None, Any]:
        """Returns the result of a read. It repeats one that has used up `patience`, if a later attempt may succeed."""
        backoff = Backoff(math.inf)
        while True:
            try:
                return read(*args, **options)
            except TiercelError as e:
                # If no server has ever accepted a connection, the address is probably wrong.
                if e.code not in NOTHING_DONE | AMBIGUOUS or not self._calls.connections.accepted:
                    raise
                _log.warning("watch: %s; still retrying", e)
                backoff.wait(e, busy=True)
            yield []


def _time(text: Optional[str]) -> Optional[datetime]:
    return parse_time(text) if text else None
