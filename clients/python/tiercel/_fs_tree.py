"""The reading half of the fsspec file system: it presents the flat list of paths as a tree."""

from __future__ import annotations

import contextlib
import errno
import posixpath
from typing import Any, Dict, Iterable, Iterator, List, Optional, Tuple

from fsspec.asyn import AsyncFileSystem
from fsspec.utils import stringify_path

from ._fs_address import PINNED, Addresses, View
from ._fs_paths import has_slash
from ._fs_release import Pins
from ._manifest import ADVICE, Manifest
from .client import Client
from .errors import Conflict, Corrupt, InvalidArgument, NotFound, RangeNotSatisfiable
from .types import FileInfo

MARKER = ".s3-directory"  # the file that stands for an S3 key with a last slash

Info = Dict[str, Any]


class Tree(AsyncFileSystem):  # type: ignore[misc]
    root_marker = "/"
    client: Client
    _pins: Pins
    _addresses: Addresses

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(p) for p in path]
        return "/" + stringify_path(path).removeprefix("tiercel:").strip("/")

    @contextlib.contextmanager
    def _view(self, path: str) -> Iterator[View]:
        with self._pins.release_of(path) as release:
            view = View(release) if release else self._addresses.view(path)
            pin = PINNED.match(path)
            if pin and not release and view.root != pin[0] and not self.client._calls.settings.trust_server:
                raise NotFound(f"{pin[1]} has no release {pin[2]}; if this is a plain path, {ADVICE}")
            yield view

    def _for_one_call(self) -> Any:
        """Returns a copy in which each address keeps meaning the same release."""
        if self._addresses.once:
            return self
        copy = object.__new__(type(self))
        copy.__dict__.update(self.__dict__, _addresses=Addresses(self.client, once=True))
        return copy

    def info(self, path: str, **_: Any) -> Info:
        """A path can be both a file and a directory. It then means the file, unless it ends with a slash."""
        name = self._strip_protocol(path)
        if name == "/":
            return _directory(name)
        with self._view(name) as view:
            if name == view.root:
                return _directory(name)
            for as_directory in (True, False) if has_slash(path) else (False, True):
                if as_directory and self._has_files(view.real(name) + "/", view.release):
                    return _directory(name)
                if not as_directory and posixpath.basename(name) != MARKER:
                    try:
                        return _file(self.client.stat(view.real(name), release=view.release), view)
                    except NotFound:
                        pass
        raise NotFound(f"there is no file or directory {name}")

    def _has_files(self, prefix: str, release: Optional[str]) -> bool:
        pages = self.client._calls.pages("/files", {"prefix": prefix, "limit": "1", "release": release})
        return any(page["files"] for page in pages)

    def ls(self, path: str, detail: bool = True, **_: Any) -> List[Any]:
        path = self._strip_protocol(path)
        found = self._children(path)
        if not found:
            found = [info for info in [self.info(path)] if info["type"] == "file"]
        return found if detail else [info["name"] for info in found]

    def _children(self, path: str) -> List[Info]:
        with self._view(path) as view:
            files, directories = self.client.list_folder(view.real(path), release=view.release)
        return _checked(path, [_file(f, view) for f in files] + [_directory(view.shown(d[:-1])) for d in directories])

    def find(
        self, path: str, maxdepth: Optional[int] = None, withdirs: bool = False, detail: bool = False, **_: Any
    ) -> Any:
        path = self._strip_protocol(path)
        try:
            below = self._descendants(path) if maxdepth is None else self._for_one_call()._levels(path, maxdepth)
            itself = _directory(path) if below else self.info(path)
            found = {info["name"]: info for info in [itself, *below] if withdirs or info["type"] == "file"}
        except NotFound:
            found = {}
        return dict(sorted(found.items())) if detail else sorted(found)

    def _levels(self, path: str, maxdepth: int) -> List[Info]:
        if maxdepth < 1:
            raise InvalidArgument("maxdepth must be at least 1")
        found = self._children(path)
        deeper = [info["name"] for info in found if info["type"] == "directory" and maxdepth > 1]
        return found + [info for name in deeper for info in self._levels(name, maxdepth - 1)]

    def _files_below(self, path: str) -> List[Info]:
        with self._view(path) as view:
            return [_file(f, view) for f in self.client.list(view.real(path).rstrip("/") + "/", release=view.release)]

    def _descendants(self, path: str) -> List[Info]:
        files, directories = self._files_below(path), set()
        for file in files:
            name = file["name"]
            while len(name := name.rpartition("/")[0]) > len(path) and name not in directories:
                directories.add(name)
        return _checked(path, [*map(_directory, directories), *files])

    # The inherited forms of the next five methods take any error for a missing file, also StaleRead.

    def exists(self, path: str, **_: Any) -> bool:
        return self._type(path) is not None

    lexists = exists

    def isfile(self, path: str) -> bool:
        return self._type(path) == "file"

    def isdir(self, path: str) -> bool:
        return self._type(path) == "directory"

    def walk(self, path: str, *args: Any, **options: Any) -> Any:
        return super().walk(path, *args, **{"on_error": _raise_unless_missing, **options})

    def _type(self, path: str) -> Optional[str]:
        try:
            return self.info(path)["type"]
        except (NotFound, InvalidArgument):
            return None

    def _file_info(self, path: str) -> Info:
        info = self.info(self._strip_protocol(path))
        if info["type"] != "file":
            raise IsADirectoryError(errno.EISDIR, "this is a directory", path)
        return info

    def modified(self, path: str) -> Any:
        return self._file_info(path)["modified"]

    created = modified

    def cat_file(self, path: str, start: Any = None, end: Any = None, if_match: Any = None, **_: Any) -> bytes:
        path = self._strip_protocol(path)
        if (start or 0) < 0 or (end or 0) < 0:
            info = self._file_info(path)
            start, end, if_match = *slice(start, end).indices(info["size"])[:2], info["etag"]
        view = View()
        try:
            with self._view(path) as view:
                real = view.real(path)
                return self.client.get(real, start=start or 0, end=end, if_match=if_match, release=view.release)
        except NotFound as e:
            if self._addresses.last(path)[0].root and (not view.root or e.details.get("reason") == "no_release"):
                # Not a FileNotFoundError, for which zarr would return fill values.
                raise Conflict(f"the release of {path} has been deleted; read another one") from e
            raise
        except RangeNotSatisfiable:
            return b""


class VerifiedTree(Tree):
    """Chooses the files of one download. In a release that an id names, the server can neither add nor hide one."""

    @classmethod
    def of(cls, fs: Tree) -> VerifiedTree:
        copy = object.__new__(cls)
        copy.__dict__.update(fs._for_one_call().__dict__)
        return copy

    def pinned(self, path: str) -> Tuple[View, Optional[Manifest]]:
        """Returns the view of a path, and all files of its release if that is pinned by its id."""
        with self._view(path) as view:
            found = self.client._pinned(view.real(path), view.release)
        return view, found.files if found else None

    def info(self, path: str, **_: Any) -> Info:
        name = self._strip_protocol(path)
        view, files = (View(), None) if name == "/" else self.pinned(name)
        if files is None:
            return super().info(path)
        is_file, prefix = view.real(name) in files, view.real(name) + "/"
        if (has_slash(path) or not is_file) and any(file.startswith(prefix) for file in files):
            return _directory(name)
        if not is_file:
            raise NotFound(f"there is no file or directory {name}")
        return {"name": name, "type": "file"}

    def _files_below(self, path: str) -> List[Info]:
        view, files = self.pinned(path)
        if files is None:
            return super()._files_below(path)
        return [{"name": view.shown(file), "type": "file"} for file in files if file.startswith(view.real(path) + "/")]

    def _children(self, path: str) -> List[Info]:
        if self.pinned(path)[1] is None:
            return super()._children(path)
        return [info for info in self._descendants(path) if posixpath.dirname(info["name"]) == path]


def _checked(directory: str, listed: Iterable[Info]) -> List[Info]:
    """Drops directory markers. Rejects paths that would make a download leave its target."""
    found = [info for info in listed if info["type"] != "file" or posixpath.basename(info["name"]) != MARKER]
    prefix = directory.rstrip("/") + "/"
    for name in (info["name"] for info in found):
        if not name.startswith(prefix) or {"", ".", ".."} & set(name[len(prefix) :].split("/")):
            raise Corrupt(f"the server listed {name!r}, which is not a path in {prefix}")
    return found


def _raise_unless_missing(error: Exception) -> None:
    if not isinstance(error, NotFound):
        raise error


def _file(f: FileInfo, view: View) -> Info:
    modified = f.modified_at.replace(microsecond=0)  # a HEAD has whole seconds, and fsspec compares it with listings
    name = view.shown(f.path)
    info = {"name": name, "size": f.size_bytes, "type": "file", "etag": f.etag, "modified": modified}
    return {**info, "address": view.by_id(name)} if view.root else info


def _directory(path: str) -> Info:
    return {"name": path, "size": 0, "type": "directory"}
