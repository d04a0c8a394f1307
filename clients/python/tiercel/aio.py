"""The client for asyncio. The methods have the names and arguments of Client, and run in threads."""

from __future__ import annotations

import asyncio
import contextlib
import functools
from concurrent.futures import ThreadPoolExecutor
from typing import (
    TYPE_CHECKING,
    Any,
    AsyncContextManager,
    AsyncIterator,
    Callable,
    ContextManager,
    Iterable,
    Iterator,
    List,
    Optional,
    Tuple,
    TypeVar,
)

from .client import Client
from .feeds import ChangePage, Feed, WatchEvent
from .releases import Staging
from .types import Change, FileInfo, Receipt, Release
from .upload import Upload
from .writer import Writer

if TYPE_CHECKING:
    import numpy as np

T = TypeVar("T")
AHEAD = 256  # items of an iterator that one trip to a thread brings


class AsyncClient:
    """Client for asyncio: `await c.put(…)`, `async for f in c.list(…)`, `async with c.writer(…) as w`.

    At most `threads` calls run at a time. A call that is cancelled may still be carried out.
    """

    def __init__(self, servers: Any = None, *, threads: int = 16, **options: Any) -> None:
        self.sync = Client(servers, **options)
        self._pool = ThreadPoolExecutor(threads, thread_name_prefix="tiercel")

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()

    async def close(self) -> None:
        """Waits for in-flight calls and closes the connections."""
        await asyncio.get_running_loop().run_in_executor(None, self._pool.shutdown)
        self.sync.close()

    async def _run(self, call: Callable[..., T], *args: Any, **options: Any) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._pool, functools.partial(call, *args, **options))

    async def _each(self, make: Callable[[], Iterator[T]]) -> AsyncIterator[T]:
        """Yields what an iterator gives, which only ever runs in a thread."""
        found = await self._run(make)

        def some() -> List[T]:
            return [item for _, item in zip(range(AHEAD), found)]

        while True:
            items = await self._run(some)
            for item in items:
                yield item
            if len(items) < AHEAD:
                return

    @contextlib.asynccontextmanager
    async def _within(self, block: ContextManager[T]) -> AsyncIterator[T]:
        """Enters and leaves a context manager in a thread."""
        value = await self._run(block.__enter__)
        try:
            yield value
        except BaseException as e:
            await self._run(block.__exit__, type(e), e, e.__traceback__)
            raise
        await self._run(block.__exit__, None, None, None)

    async def put(self, path: str, data: Any, **options: Any) -> Receipt:
        return await self._run(self.sync.put, path, data, **options)

    async def upload(self, path: str, key: Optional[str] = None, **options: Any) -> AsyncUpload:
        return AsyncUpload(self, await self._run(self.sync.upload, path, key, **options))

    async def upload_file(self, path: str, source: Any, **options: Any) -> Receipt:
        return await self._run(self.sync.upload_file, path, source, **options)

    def uploads(self) -> AsyncIterator[Any]:
        return self._each(self.sync.uploads)

    async def abort_upload(self, upload_id: str) -> None:
        await self._run(self.sync.abort_upload, upload_id)

    async def delete(self, path: str, **options: Any) -> None:
        await self._run(self.sync.delete, path, **options)

    async def move(self, source: str, target: str, *, overwrite: bool = False) -> None:
        await self._run(self.sync.move, source, target, overwrite=overwrite)

    async def copy(self, source: str, target: str, **options: Any) -> Receipt:
        return await self._run(self.sync.copy, source, target, **options)

    async def set_tier(self, path: str, tier: Any) -> None:
        await self._run(self.sync.set_tier, path, tier)

    async def get(self, path: str, **options: Any) -> bytes:
        return await self._run(self.sync.get, path, **options)

    async def download(self, path: str, to: Any, **options: Any) -> FileInfo:
        return await self._run(self.sync.download, path, to, **options)

    async def gather(self, paths: Iterable[str], *, out: Optional[np.ndarray] = None) -> np.ndarray:
        return await self._run(self.sync.gather, paths, out=out)

    async def stat(self, path: str, **options: Any) -> FileInfo:
        return await self._run(self.sync.stat, path, **options)

    async def exists(self, path: str, **options: Any) -> bool:
        return await self._run(self.sync.exists, path, **options)

    async def receipt(self, path: str) -> Receipt:
        return await self._run(self.sync.receipt, path)

    async def list_folder(self, folder: str = "/", **options: Any) -> Tuple[List[FileInfo], List[str]]:
        return await self._run(self.sync.list_folder, folder, **options)

    async def status(self) -> Any:
        return await self._run(self.sync.status)

    def list(self, prefix: str = "/", **options: Any) -> AsyncIterator[FileInfo]:
        return self._each(lambda: self.sync.list(prefix, **options))

    def read_many(self, paths: Iterable[str], **options: Any) -> AsyncIterator[Tuple[str, Optional[bytes]]]:
        return self._each(lambda: self.sync.read_many(paths, **options))

    async def open(self, path: str, mode: str = "rb", **options: Any) -> AsyncFile:
        """Returns an AsyncFile; use it as `async with await c.open(path) as f`."""
        return AsyncFile(self, await self._run(self.sync.open, path, mode, **options))

    async def open_array(self, path: str) -> AsyncArray:
        """Returns an AsyncArray: `await a.rows(slice(1000, 1064))`."""
        return AsyncArray(self, await self._run(self.sync.open_array, path))

    def writer(self, prefix: str = "/", **options: Any) -> AsyncWriter:
        return AsyncWriter(self, functools.partial(self.sync.writer, prefix, **options))

    def release(self, directory: str, name: str, **options: Any) -> AsyncContextManager[Staging]:
        return self._within(self.sync.release(directory, name, **options))

    def lease(self, directory: str, release: str = "latest", **options: Any) -> AsyncContextManager[Release]:
        return self._within(self.sync.lease(directory, release, **options))

    async def publish(self, directory: str, name: str, **options: Any) -> Release:
        return await self._run(self.sync.publish, directory, name, **options)

    async def releases(self, directory: str) -> List[Release]:
        return await self._run(self.sync.releases, directory)

    async def activate(self, directory: str, name: str, **options: Any) -> Release:
        return await self._run(self.sync.activate, directory, name, **options)

    async def delete_release(self, directory: str, name: str, **options: Any) -> None:
        await self._run(self.sync.delete_release, directory, name, **options)

    async def set_branch(self, directory: str, branch: str, release: str = "latest", **options: Any) -> Release:
        return await self._run(self.sync.set_branch, directory, branch, release, **options)

    async def delete_branch(self, directory: str, branch: str, **options: Any) -> None:
        await self._run(self.sync.delete_branch, directory, branch, **options)

    async def release_diff(self, directory: str, old: str, new: str = "latest") -> List[Change]:
        return await self._run(self.sync.release_diff, directory, old, new)

    async def set_keep(self, directory: str, name: str, keep: bool = True) -> Release:
        return await self._run(self.sync.set_keep, directory, name, keep)

    async def keep_releases(self, directory: str, count: int) -> None:
        await self._run(self.sync.keep_releases, directory, count)

    async def download_release(self, directory: str, local: Any, release: str = "latest", **options: Any) -> Release:
        return await self._run(self.sync.download_release, directory, local, release, **options)

    async def set_feed(self, prefix: str, **options: Any) -> Feed:
        return await self._run(self.sync.set_feed, prefix, **options)

    async def feeds(self, prefix: str = "/") -> List[Feed]:
        return await self._run(self.sync.feeds, prefix)

    async def remove_feed(self, prefix: str, **options: Any) -> None:
        await self._run(self.sync.remove_feed, prefix, **options)

    async def changes(self, prefix: str, after: Optional[str] = None, **options: Any) -> ChangePage:
        return await self._run(self.sync.changes, prefix, after, **options)

    async def watch(
        self, prefix: str, *, after: Optional[str] = None, changes_only: bool = False, wait: float = 5.0
    ) -> AsyncIterator[WatchEvent]:
        """Occupies one thread. `wait` is shorter than in Client, because `close` waits for the request in flight."""
        # _each would hold events back until it has collected AHEAD of them.
        pages = self.sync._watch(prefix, after, changes_only, wait)
        while True:
            for event in await self._run(pages.__next__):
                yield event


class AsyncWriter:
    """Writer whose `add` waits without blocking the event loop."""

    def __init__(self, client: AsyncClient, make: Callable[[], Writer]) -> None:
        self._client, self._make = client, make

    async def __aenter__(self) -> AsyncWriter:
        self.sync = self._make()
        return self

    async def __aexit__(self, *error: Any) -> None:
        await self._client._run(self.sync.__exit__, *error)

    async def add(self, name: str, data: Any, **options: Any) -> None:
        if not self.sync.add(name, data, wait=False, **options):
            await self._client._run(self.sync.add, name, data, **options)

    async def flush(self) -> None:
        await self._client._run(self.sync.flush)

    @property
    def written(self) -> int:
        return self.sync.written

    @property
    def failed(self) -> List[Tuple[str, Any]]:
        return self.sync.failed


class AsyncUpload:
    """An Upload whose methods are awaited. Await one `append` before the next."""

    def __init__(self, client: AsyncClient, upload: Upload) -> None:
        self._client, self.sync, self.id, self.path = client, upload, upload.id, upload.path

    @property
    def parts(self) -> int:
        return self.sync.parts

    @property
    def size_bytes(self) -> int:
        return self.sync.size_bytes

    async def append(self, data: Any) -> None:
        await self._client._run(self.sync.append, data)

    async def put_part(self, number: int, data: Any) -> None:
        await self._client._run(self.sync.put_part, number, data)

    async def complete(self, last: Optional[int] = None) -> Receipt:
        return await self._client._run(self.sync.complete, last)


class AsyncFile:
    """A file object whose methods are awaited."""

    def __init__(self, client: AsyncClient, file: Any) -> None:
        self._client, self.sync = client, file

    async def __aenter__(self) -> AsyncFile:
        return self

    async def __aexit__(self, *error: Any) -> None:
        await self._client._run(self.sync.__exit__, *error)

    async def read(self, size: int = -1) -> bytes:
        return await self._client._run(self.sync.read, size)

    async def write(self, data: Any) -> int:
        return await self._client._run(self.sync.write, data)

    async def seek(self, offset: int, whence: int = 0) -> int:
        return await self._client._run(self.sync.seek, offset, whence)

    async def close(self) -> None:
        await self._client._run(self.sync.close)


class AsyncArray:
    """An ArrayFile whose rows are awaited."""

    def __init__(self, client: AsyncClient, array: Any) -> None:
        self._client, self.sync = client, array
        self.shape, self.dtype = array.shape, array.dtype

    async def rows(self, key: Any) -> np.ndarray:
        return await self._client._run(self.sync.__getitem__, key)
