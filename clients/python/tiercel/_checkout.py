"""Makes a local directory equal to a release.

Files that differ are downloaded into `.tiercel/parts`. When all are there, the outdated files are removed first, and
then the new ones are moved in. So a crash can leave a part of one release, but never a mix of two. `.tiercel/files`
lists the files that downloads have written, which are the only ones that a later download may remove.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path, PurePath
from typing import Any, BinaryIO, Dict, Iterable, Iterator, List, Optional

from . import _download, _manifest
from ._calls import Calls
from ._manifest import Entry
from ._root import Root, check_spellings
from .errors import Conflict, InvalidArgument
from .types import Release

STATE = ".tiercel"
PARTS, RECORD = STATE + "/parts", STATE + "/files"


def checkout(calls: Calls, release: Release, local: str, threads: Optional[int]) -> None:
    files = _list(calls, release)
    with contextlib.closing(Root(local)) as root, _locked(root), _locked_against_cli(root.path):
        check_spellings(files, lambda _: (root.path / STATE.upper()).exists())
        written = set()
        with contextlib.suppress(FileNotFoundError), root.open(RECORD, "r") as record:
            written = set(json.load(record))
        others = set(_walk(root.path)) - files.keys()
        # Hidden files may stay, unless the release needs a directory there: a symbolic link would lead out of the root.
        needed = {parent.as_posix() for name in files for parent in PurePath(name).parents}
        foreign = sorted(name for name in others - written if "/." not in "/" + name or name in needed)
        if foreign:
            raise Conflict(
                f"{local} has {len(foreign)} file(s) that are not part of the release {release.name}, such as "
                f"{foreign[0]}; remove them, download into an empty directory, "
                "or use 'tiercel get --release --delete'"
            )
        root.makedirs(PARTS)
        fetch = _Fetch(calls, release, root)
        fetched = fetch.all(files, _default_threads(release) if threads is None else threads)
        _save(root, written | fetched.keys())
        for name in others & written | fetched.keys():
            _remove(root, name)
        for name, part in fetched.items():
            root.replace(part, name)
        _save(root, files)
        for name in os.listdir(root.path / PARTS):
            root.unlink(f"{PARTS}/{name}")
        root.rmdir(PARTS)


def _default_threads(release: Release) -> int:
    """Small files wait for round trips. Large ones keep a core busy each, and further threads only displace them."""
    large = release.size_bytes >= release.files * (64 << 20)
    return min(8, max(2, os.cpu_count() or 8)) if large else 8


def _list(calls: Calls, release: Release) -> Dict[str, Entry]:
    """Returns the release's files by relative path."""
    files = {path[len(release.directory) :]: entry for path, entry in _manifest.fetch(calls, release).items()}
    for name in files:
        path = PurePath(name)
        if path.anchor or ".." in path.parts or any(parent.as_posix() in files for parent in path.parents):
            raise InvalidArgument(f"{release.directory}{name} cannot be a local path; read it with get(…, release=)")
    # A downloaded directory may have been published again, with our own bookkeeping in it.
    return {name: entry for name, entry in files.items() if PurePath(name).parts[0] != STATE}


class _Fetch:
    """Downloads the files that differ. Complete parts of an interrupted download are used again."""

    def __init__(self, calls: Calls, release: Release, root: Root) -> None:
        self._calls, self._release, self._root = calls, release, root
        self._stopped = threading.Event()
        self._fetched: Dict[str, str] = {}

    def all(self, files: Dict[str, Entry], threads: int) -> Dict[str, str]:
        """Returns the parts by relative path."""
        pool = ThreadPoolExecutor(threads, thread_name_prefix="tiercel-download")
        try:
            largest_first = sorted(files.items(), key=lambda file: -file[1].size_bytes)
            for done in as_completed([pool.submit(self._one, *file) for file in largest_first]):
                done.result()
        finally:
            self._stopped.set()
            pool.shutdown(cancel_futures=True)
        return self._fetched

    def _one(self, name: str, entry: Entry) -> None:
        if self._intact(name, entry):
            return
        path, part = self._release.directory + name, PARTS + "/" + hashlib.sha256(name.encode()).hexdigest()
        if not self._intact(part, entry):
            with self._root.open(part, "wb") as file:
                sink: Any = _Stoppable(file, self._stopped)
                _download.to_file(self._calls, path, "/files" + path, sink, self._release.id, entry.sha256)
        self._fetched[name] = part

    def _intact(self, name: str, entry: Entry) -> bool:
        local = self._root.path / name
        if local.is_symlink() or not local.is_file() or local.stat().st_size != entry.size_bytes:
            return False
        return _manifest.entry_of(local, self._stopped.is_set) == entry


class _Stoppable:
    """A file that ends its download after Ctrl-C, or after another download has failed."""

    def __init__(self, file: BinaryIO, stopped: threading.Event) -> None:
        self._file, self._stopped = file, stopped

    def write(self, data: Any) -> int:
        if self._stopped.is_set():
            raise InterruptedError("the download was stopped")
        return self._file.write(data)


@contextlib.contextmanager
def _locked(root: Root) -> Iterator[None]:
    """Makes processes take turns, such as the ranks of one machine that all load the same model."""
    with root.open(STATE + "/lock", "wb") as file:
        if sys.platform == "win32":
            yield
            return
        import fcntl

        fcntl.flock(file, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(file, fcntl.LOCK_UN)  # a forked child may have inherited the descriptor


@contextlib.contextmanager
def _locked_against_cli(root: Path) -> Iterator[None]:
    """Takes the lock of `tiercel get --release`, unless the file system cannot lock a directory, as with NFS."""
    with contextlib.ExitStack() as stack:
        if sys.platform != "win32":
            import fcntl

            with contextlib.suppress(OSError):
                descriptor = os.open(root, os.O_RDONLY)
                stack.callback(os.close, descriptor)
                fcntl.flock(descriptor, fcntl.LOCK_EX)
                stack.callback(fcntl.flock, descriptor, fcntl.LOCK_UN)
        yield


def _walk(directory: Path, prefix: str = "") -> List[str]:
    """Returns the relative paths of all files. A symbolic link is a file."""
    found = []
    for entry in list(os.scandir(directory)):
        if not entry.is_dir(follow_symlinks=False):
            found.append(prefix + entry.name)
        elif prefix + entry.name != STATE:
            found += _walk(Path(entry), prefix + entry.name + "/")
    return found


def _remove(root: Root, name: str) -> None:
    """Removes a file if it exists, and the directories that become empty."""
    path = root.path / name
    if path.is_symlink() or path.is_file():
        root.unlink(name)
        with contextlib.suppress(OSError):
            while name := os.path.dirname(name):
                root.rmdir(name)


def _save(root: Root, names: Iterable[str]) -> None:
    with root.open(RECORD + ".new", "w") as file:
        json.dump(sorted(names), file)
    root.replace(RECORD + ".new", RECORD)
