"""fsspec: tiercel://datasets/a.csv is the file /datasets/a.csv, for pandas, pyarrow, dask and others."""

from __future__ import annotations

from typing import Any, Dict, List

import fsspec

from ._fs_file import Compressed
from .client import Client
from .errors import InvalidArgument, NotFound
from .types import FileInfo


class TiercelFileSystem(fsspec.AbstractFileSystem):  # type: ignore[misc]
    """The options are those of Client, as in `pandas.read_csv("tiercel://a.csv", storage_options={"servers": …})`."""

    protocol = "tiercel"
    root_marker = "/"

    def __init__(self, servers: Any = None, **options: Any) -> None:
        ours = {
            name: options.pop(name)
            for name in ("token", "tenant", "timeout", "patience", "allow_stale", "ca", "certificate", "key")
            if name in options
        }
        super().__init__(**options)
        self.client = Client(servers, **ours)

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(p) for p in path]
        text = str(path)
        return "/" + (text[len("tiercel:") :] if text.startswith("tiercel:") else text).strip("/")

    def ls(self, path: str, detail: bool = True, **_: Any) -> List[Any]:
        path = self._strip_protocol(path)
        files, folders = self.client.list_folder(path)
        found = [_file(f) for f in files] + [_folder(f.rstrip("/")) for f in folders]
        if not found and path != "/":
            found = [self.info(path)]
        return found if detail else [f["name"] for f in found]

    def info(self, path: str, **_: Any) -> Dict[str, Any]:
        path = self._strip_protocol(path)
        try:
            if path != "/":
                return _file(self.client.stat(path))
        except NotFound:
            if next(self.client.list(path + "/"), None) is None:
                raise
        return _folder(path)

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

    def _type(self, path: str) -> Any:
        try:
            return self.info(path)["type"]
        except (NotFound, InvalidArgument):
            return None

    def open(self, path: str, mode: str = "rb", *args: Any, compression: Any = None, **options: Any) -> Any:
        compression = fsspec.core.get_compression(path, compression)
        if "r" in mode or "b" not in mode or not compression:
            return super().open(path, mode, *args, compression=compression, **options)
        file = super().open(path, mode, *args, **options)
        return Compressed(file, fsspec.compression.compr[compression](file, mode="w"))

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: Any = None, **options: Any) -> None:
        if isinstance(path1, str) and self.isfile(path1):
            source, target = self._strip_protocol(path1), self._strip_protocol(path2)
            if path2.endswith("/") or self.isdir(target):
                target = target.rstrip("/") + "/" + source.rpartition("/")[2]
            if source != target:
                self.client.move(source, target, overwrite=True)
        elif self._strip_protocol(path1) != self._strip_protocol(path2):
            super().mv(path1, path2, recursive=recursive, maxdepth=maxdepth, **options)

    def _open(self, path: str, mode: str = "rb", **_: Any) -> Any:
        return self.client.open(self._strip_protocol(path), mode)

    def cat_file(self, path: str, start: Any = None, end: Any = None, **_: Any) -> bytes:
        path = self._strip_protocol(path)
        if (start or 0) < 0 or (end or 0) < 0:
            size = self.client.stat(path).size_bytes
            start, end = slice(start, end).indices(size)[:2]
        return self.client.get(path, start=start or 0, end=end)

    def pipe_file(self, path: str, value: bytes, **_: Any) -> None:
        self.client.put(self._strip_protocol(path), value)

    def cp_file(self, path1: str, path2: str, **_: Any) -> None:
        self.client.copy(self._strip_protocol(path1), self._strip_protocol(path2), overwrite=True)

    def rm_file(self, path: str) -> None:
        self.client.delete(self._strip_protocol(path))

    def rm(self, path: Any, recursive: bool = False, maxdepth: Any = None) -> None:
        for found in self.expand_path(path, recursive=recursive, maxdepth=maxdepth):
            self.client.delete(found, missing_ok=recursive)  # with the folders, which are none

    def mkdir(self, path: str, create_parents: bool = True, **_: Any) -> None:
        """Does nothing: a folder is there as long as a file is in it."""

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        """Does nothing, as mkdir."""

    def rmdir(self, path: str) -> None:
        """Does nothing, as mkdir."""

    def created(self, path: str) -> Any:
        return self.modified(path)

    def modified(self, path: str) -> Any:
        return self.client.stat(self._strip_protocol(path)).modified_at


def _raise_unless_missing(error: Exception) -> None:
    if not isinstance(error, NotFound):
        raise error


def _file(f: FileInfo) -> Dict[str, Any]:
    return {"name": f.path, "size": f.size_bytes, "type": "file", "etag": f.etag, "modified": f.modified_at}


def _folder(path: str) -> Dict[str, Any]:
    return {"name": path, "size": 0, "type": "directory"}
