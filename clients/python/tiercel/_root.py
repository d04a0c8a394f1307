"""Changes files below a local directory without following symbolic links, even those that appear meanwhile."""

from __future__ import annotations

import contextlib
import os
import stat
import tempfile
import unicodedata
from pathlib import Path
from typing import Any, Callable, Dict, Iterable, Iterator, Optional, Tuple

from .errors import Conflict

# Without this support, as on Windows, each path is only checked right before its use.
HAS_DIR_FD = {os.open, os.mkdir, os.rename, os.unlink, os.rmdir} <= os.supports_dir_fd
_NO_FOLLOW = getattr(os, "O_NOFOLLOW", 0)
_DIRECTORY = getattr(os, "O_PATH", os.O_RDONLY) | getattr(os, "O_DIRECTORY", 0)  # O_PATH needs no right to read

Place = Tuple[str, Optional[int]]  # a name, and the dir_fd to which it is relative


def is_special(path: Any) -> bool:
    """Reports whether a path leads to a device, a pipe or a socket, which a download writes to and does not replace."""
    try:
        mode = os.stat(path).st_mode
    except OSError:
        return False
    return not (stat.S_ISREG(mode) or stat.S_ISDIR(mode))


def copy_mode(replaced: os.stat_result, file: Any) -> None:
    """Gives an open file the permissions of the regular file that it is to replace."""
    if stat.S_ISREG(replaced.st_mode) and hasattr(os, "fchmod"):
        os.fchmod(file.fileno(), replaced.st_mode & 0o777)


class Paths:
    """Changes files at absolute paths that the user has named, so it follows links to directories."""

    def close(self) -> None:
        """Releases the descriptor of a subclass."""

    def open(self, name: str, mode: str) -> Any:
        """Opens a file, after creating its directory."""
        with self._place(name, create=True) as (last, at):
            return open(last, mode, opener=lambda path, flags: os.open(path, flags | _NO_FOLLOW, 0o666, dir_fd=at))

    def create_part(self, part: str, target: str) -> Any:
        """Creates the file that is to replace a target, with the permissions of that target if it is a file."""
        file = self.open(part, "xb")
        with contextlib.suppress(OSError), self._place(target) as (last, at):
            copy_mode(os.stat(last, dir_fd=at, follow_symlinks=False), file)
        return file

    def makedirs(self, name: str) -> None:
        with self._place(os.path.join(name, "any"), create=True):
            pass

    def replace(self, source: str, target: str) -> None:
        with self._place(source) as (old, old_at), self._place(target, create=True) as (new, new_at):
            os.replace(old, new, src_dir_fd=old_at, dst_dir_fd=new_at)

    def unlink(self, name: str) -> None:
        with self._place(name) as (last, at):
            os.unlink(last, dir_fd=at)

    def rmdir(self, name: str) -> None:
        with self._place(name) as (last, at):
            os.rmdir(last, dir_fd=at)

    @contextlib.contextmanager
    def _place(self, name: str, create: bool = False) -> Iterator[Place]:
        if create:
            os.makedirs(os.path.dirname(name), exist_ok=True)
        yield name, None


class Root(Paths):
    """Creates a directory and holds it open. Names are relative to it, have no "..", and may not pass a link."""

    def __init__(self, path: str) -> None:
        self.path = Path(path)
        self.path.mkdir(parents=True, exist_ok=True)
        self._descriptor = os.open(path, _DIRECTORY) if HAS_DIR_FD else None

    def close(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)

    def open(self, name: str, mode: str) -> Any:
        _reject_link(self.path / name)
        return super().open(name, mode)

    @contextlib.contextmanager
    def _place(self, name: str, create: bool = False) -> Iterator[Place]:
        path, at = self.path, self._descriptor
        with contextlib.ExitStack() as opened:
            for step in Path(name).parent.parts:
                path = path / step
                _reject_link(path)
                if create:
                    with contextlib.suppress(FileExistsError):
                        os.mkdir(path if at is None else step, dir_fd=at)
                if at is not None:
                    at = os.open(step, _DIRECTORY | _NO_FOLLOW, dir_fd=at)
                    opened.callback(os.close, at)
            yield str(self.path / name) if at is None else Path(name).name, at


def check_spellings(names: Iterable[str], ignores_case_at: Callable[[str], bool]) -> None:
    """Rejects names that would be one file, as on the default file systems of macOS and Windows."""
    first: Dict[str, str] = {}
    for name in names:
        other = first.setdefault(unicodedata.normalize("NFD", name).upper().lower(), name)
        if other != name and ignores_case_at(name):
            raise Conflict(f"{other} and {name} would be one file; download to a file system that respects case")


def ignores_case(path: str) -> bool:
    """Tests the nearest existing directory at or above an absolute path, with a temporary file."""
    directory = next(p for p in (Path(path), *Path(path).parents) if p.is_dir())
    with tempfile.NamedTemporaryFile(prefix=".tiercel-", dir=directory) as probe:
        return os.path.lexists(directory / Path(probe.name).name.upper())


def _reject_link(path: Path) -> None:
    """Gives a clear error. O_NOFOLLOW stops a link that appears after this check."""
    if path.is_symlink():
        raise Conflict(f"{path} is a symbolic link; remove it")
