"""fsspec: tiercel://datasets/a.csv is the file /datasets/a.csv, for PyTorch, pandas, pyarrow, zarr and others."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import posixpath
import shutil
import threading
import uuid
import warnings
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Dict, List, Optional, Tuple

from fsspec.callbacks import NoOpCallback
from fsspec.compression import compr
from fsspec.core import get_compression
from fsspec.implementations.local import LocalFileSystem

from ._fs_address import Addresses, View
from ._fs_file import Compressed, PartWriter, Reader, Text, exists_error
from ._fs_local import Sources, check_sources
from ._fs_paths import Pair, goes_inside, is_list, pairs, relative_to, select
from ._fs_release import Pins
from ._fs_tree import MARKER, Tree, VerifiedTree
from ._root import Paths, Root, check_spellings, ignores_case, is_special
from .aio import AsyncFile
from .client import Client
from .errors import Conflict, InvalidArgument, NotFound, PermissionDenied, TooLarge

THREADS = 8  # files that one call transfers at a time, unless the option batch_size is set
PIECE = 1 << 20
CLIENT_OPTIONS = "token tenant timeout patience allow_stale spread trust_server ca certificate key".split()


class _Instances(type(Tree)):  # type: ignore[misc]
    """Limits fsspec's cache of instances. Threads must not share a transaction, and `latest` must be resolved anew."""

    _thread = property(lambda cls: threading.get_ident())

    def __call__(cls, *args: Any, **options: Any) -> Any:
        if options.get("release") is not None:
            options["skip_instance_cache"] = True
        return super().__call__(*args, **options)


def _in_thread(name: str) -> Any:
    """Returns the coroutine for a blocking method."""

    async def method(self: Any, *args: Any, **options: Any) -> Any:
        return await asyncio.to_thread(getattr(self, name), *args, **options)

    return method


class TiercelFileSystem(Tree, metaclass=_Instances):
    """The options are those of Client, as in `pandas.read_csv("tiercel://a.csv", storage_options={"servers": …})`.

    With `release` (a name, an id or "latest") the file system is read-only and shows releases. It resolves the name
    when it first uses a directory, and then keeps reading that release, even if it is replaced or deleted.
    Without it, tiercel://models/llm@v2/ is the read-only address of a release.
    """

    protocol = "tiercel"
    # The blocking methods need no event loop, so they work after a fork. fsspec's wrappers would also form reference
    # cycles, which delay the end of leases.
    mirror_sync_methods = False
    _extra_tokenize_attributes = ("_thread",)

    def __init__(self, servers: Any = None, *, release: Optional[str] = None, **options: Any) -> None:
        self.client = Client(servers, **{name: options.pop(name) for name in CLIENT_OPTIONS if name in options})
        self._pins, self._addresses = Pins(self.client, release), Addresses(self.client)
        super().__init__(**options)

    def __reduce__(self) -> Tuple[Any, ...]:
        return (*super().__reduce__()[:2], dict(self._pins.ids))

    def __setstate__(self, ids: Dict[str, str]) -> None:
        self._pins.ids.update(ids)

    def _writable(self, path: Any) -> Any:
        """Returns the path without its protocol, or raises PermissionDenied in a release."""
        if self._pins.name is not None:
            raise PermissionDenied(f"a release is read-only; to change {path}, leave out the option release")
        path, view = self._strip_protocol(path), View()
        if not is_list(path):  # the files of a list are checked one by one
            with contextlib.suppress(PermissionDenied):  # a token may write where it cannot read
                view = self._addresses.view(path)
        if view.root:
            raise PermissionDenied(f"{view.root} is a release, which is read-only; write to {view.directory}")
        return path

    # Single files

    def open(
        self,
        path: str,
        mode: str = "rb",
        block_size: Any = None,
        cache_options: Any = None,
        compression: Optional[str] = None,
        **options: Any,
    ) -> Any:
        if "r" in mode:
            return super().open(path, mode, block_size, cache_options, compression, **options)
        compression = get_compression(self._strip_protocol(path), compression)
        text = {name: options.pop(name) for name in ("encoding", "errors", "newline") if name in options}
        file = super().open(path, mode.strip("tb") + "b", block_size, **options)
        if compression:
            with contextlib.ExitStack() as on_error:
                on_error.callback(file.discard)
                file = Compressed(file, compr[compression](file, mode="w"))
                on_error.pop_all()
        return file if "b" in mode else Text(file, **text)

    def _open(self, path: str, mode: str = "rb", block_size: Any = None, autocommit: bool = True, **more: Any) -> Any:
        if mode == "rb":
            cache = more.get("cache_type") or "readahead"
            return Reader(self, self._file_info(path), block_size, cache, more.get("cache_options"))
        if mode not in ("wb", "xb", "ab"):
            raise InvalidArgument(f"the mode {mode!r} is not supported; use r, w, x or a")
        path = self._writable(path)
        options = {name: more[name] for name in ("tier", "meta", "content_type") if name in more}
        old = None
        if mode != "wb":
            with contextlib.suppress(NotFound):
                old = self.client.stat(path)
            if old and mode == "xb":
                raise exists_error(path)
            kept = {"meta": old.meta, "content_type": old.content_type or None} if old else {}
            options = {**kept, **options, **({"if_match": old.etag} if old else {"if_none_match": "*"})}
        file = PartWriter(self, path, block_size, autocommit, options)
        if old:
            with contextlib.ExitStack() as on_error:
                on_error.callback(file.discard)
                self.client.download(path, file)
                on_error.pop_all()
        return file

    async def open_async(self, path: str, mode: str = "rb", **options: Any) -> AsyncFile:
        return AsyncFile(self, await self._run(self.open, path, mode, **options))  # type: ignore[arg-type]

    _run = staticmethod(asyncio.to_thread)

    def pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        with self.open(path, "xb" if mode == "create" else "wb", **options) as file:
            file.write(value)

    def put_file(self, lpath: Any, rpath: str, callback: Any = None, mode: str = "overwrite", **options: Any) -> None:
        if os.path.isdir(lpath):
            return
        with open(lpath, "rb") as source, self.open(rpath, "xb" if mode == "create" else "wb", **options) as target:
            shutil.copyfileobj(source, target, PIECE)
        _report(callback, target.tell())

    def get_file(self, rpath: str, lpath: Any = None, callback: Any = None, outfile: Any = None, **_: Any) -> None:
        info = VerifiedTree.of(self).info(rpath)
        if info["type"] == "directory":
            return os.makedirs(lpath, exist_ok=True)
        if isinstance(lpath, (str, os.PathLike)) and outfile is None:
            os.makedirs(os.path.dirname(os.path.abspath(lpath)), exist_ok=True)
        with self._view(info["name"]) as view:
            stored = self.client.download(view.real(info["name"]), outfile or lpath, release=view.release)
        _report(callback, stored.size_bytes)

    def cp_file(self, path1: str, path2: str, **_: Any) -> None:
        source, target = self._strip_protocol(path1), self._writable(path2)
        if source != target:
            view = self._addresses.view(source)
            self.client.copy(view.real(source), target, overwrite=True, release=view.release)

    def mv_file(self, path1: str, path2: str, **_: Any) -> None:
        source, target = self._writable(path1), self._writable(path2)
        if source != target:
            self.client.move(source, target, overwrite=True)

    def rm_file(self, path: str, **_: Any) -> None:
        self.client.delete(self._writable(path))

    def rmdir(self, path: str) -> None:
        """Removes the S3 marker of an empty directory. A directory without one exists as long as it has files."""
        if self._children(self._writable(path)):
            raise OSError(errno.ENOTEMPTY, "the directory is not empty", path)
        self.client.delete(_marker(self._strip_protocol(path)), missing_ok=True)

    # Many files

    def put(self, lpath: Any, rpath: Any, recursive: bool = False, callback: Any = None, **options: Any) -> None:
        found = pairs(Sources(), lpath, self, rpath, recursive, options.pop("maxdepth", None))
        check_sources(found)
        if not found and not recursive:
            warnings.warn(f"nothing of {lpath} is stored; a directory needs recursive=True", stacklevel=2)
        self._each(lambda p: self.put_file(p.source, p.target, **options), found, callback)

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, callback: Any = None, **options: Any) -> None:
        fs = self._for_one_call()
        tree = VerifiedTree.of(fs)
        found = pairs(tree, rpath, LocalFileSystem(), lpath, recursive, options.get("maxdepth"))
        local, root = Paths(), "" if is_list(lpath) else LocalFileSystem._strip_protocol(lpath)
        check_spellings((p.target for p in found if not p.is_directory), lambda name: ignores_case(root or name))
        if root and any(p.target != root.rstrip("/") for p in found):  # otherwise the user has named each target
            found, local = relative_to(root, found), Root(root)
        # The files of a release that an id names are installed only when all are verified.
        parts: Dict[str, str] = {}  # the targets of the parts that are not installed yet

        def fetch(p: Pair) -> None:
            if p.is_directory:
                return local.makedirs(p.target)
            name, part = tree.info(p.source)["name"], os.path.join(os.path.dirname(p.target), f".{uuid.uuid4()}.part")
            if not isinstance(local, Root) and is_special(p.target):
                with fs._view(name) as view:
                    fs.client.download(view.real(name), p.target, release=view.release)
                return
            parts[part] = p.target
            with fs._view(name) as view, local.create_part(part, p.target) as file:
                fs.client._download_part(view.real(name), file, view.release)
            if not tree.pinned(p.source)[1]:
                local.replace(part, p.target)
                del parts[part]

        try:
            self._each(fetch, found, callback)
            for part, target in parts.items():
                local.replace(part, target)
        finally:
            for part in parts:
                with contextlib.suppress(OSError, Conflict):
                    local.unlink(part)
            local.close()

    def copy(
        self, path1: Any, path2: Any, recursive: bool = False, maxdepth: Any = None, on_error: Any = None, **_: Any
    ) -> None:
        fs = self._for_one_call()
        self._transfer(fs.cp_file, pairs(fs, path1, self, path2, recursive, maxdepth), on_error == "ignore")

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: Any = None, **_: Any) -> None:
        """Renames on the server. A whole directory moves in one step if the cluster can do that."""
        source = None if is_list(path1) else self._writable(path1)
        target = self._writable(path2)
        if source == target:
            return
        if source and not is_list(path2) and maxdepth is None and self.isdir(path1):
            if goes_inside(path1, self, path2):
                target = posixpath.join(target, posixpath.basename(source))
            if source == target or self._rename_directory(source.rstrip("/") + "/", target.rstrip("/") + "/"):
                return
            recursive = True
        moves = [p for p in pairs(self, path1, self, path2, recursive, maxdepth) if p.source != p.target]
        paths = [path for p in moves if not p.is_directory for path in (p.source, p.target)]
        if len(set(paths)) < len(paths):
            raise InvalidArgument(f"moving {path1} to {path2} would overwrite files that it moves; use another target")
        self._transfer(self.mv_file, moves)

    def _rename_directory(self, source: str, target: str) -> bool:
        """Returns False if the files have to be moved one by one. Nothing has changed then."""
        if target.startswith(source):
            raise InvalidArgument(f"{source} cannot be moved into itself")
        try:
            self.client.move(source, target, overwrite=True)
        except (InvalidArgument, TooLarge):  # a move into a parent, or too many files
            return False
        return True

    def _transfer(self, call: Callable[[str, str], None], found: List[Pair], missing_ok: bool = False) -> None:
        def one(p: Pair) -> None:
            try:
                call(*((_marker(p.source), _marker(p.target)) if p.is_directory else (p.source, p.target)))
            except NotFound:
                if not (missing_ok or p.is_directory):
                    raise

        self._each(one, found)

    def rm(self, path: Any, recursive: bool = False, maxdepth: Any = None, **_: Any) -> None:
        found: Dict[str, bool] = {}
        for one in path if is_list(path) else [path]:
            self._writable(one)
            try:
                kind, selected = select(self, one, recursive, maxdepth)
            except PermissionDenied:
                if recursive:
                    raise
                self.rm_file(one)  # a token may delete a file that it cannot read
                continue
            if kind == "directory" and not recursive:
                raise IsADirectoryError(errno.EISDIR, "removing a directory needs recursive=True", one)
            found.update(selected)
        names = [_marker(name) if is_directory else name for name, is_directory in found.items()]
        self._each(lambda name: self.client.delete(name, missing_ok=True), names)

    def _each(self, call: Callable[[Any], None], items: List[Any], callback: Any = None) -> None:
        callback = callback or NoOpCallback()
        callback.set_size(len(items))
        with ThreadPoolExecutor(max(self.batch_size or 0, 0) or THREADS) as pool:
            for _ in pool.map(call, items) if len(items) > 1 else map(call, items):
                callback.relative_update(1)

    # fsspec builds its other coroutines, such as _cat and _glob, on these.

    _info, _ls, _find, _exists, _isfile, _isdir = map(_in_thread, ("info", "ls", "find", "exists", "isfile", "isdir"))
    _cat_file, _pipe_file, _get_file, _put_file = map(_in_thread, ("cat_file", "pipe_file", "get_file", "put_file"))
    _cp_file, _mv_file, _rm_file = map(_in_thread, ("cp_file", "mv_file", "rm_file"))
    _get, _put, _copy, _mv, _rm = map(_in_thread, ("get", "put", "copy", "mv", "rm"))


def _marker(directory: str) -> str:
    return posixpath.join(directory, MARKER)


def _report(callback: Any, size_bytes: int) -> None:
    if callback:
        callback.set_size(size_bytes)
        callback.relative_update(size_bytes)
