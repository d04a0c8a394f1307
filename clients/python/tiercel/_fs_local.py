"""Finds the local files of an upload. fsspec's own search omits what it cannot or does not enter."""

from __future__ import annotations

import errno
import os
import posixpath
import stat
from typing import Any, Dict, List, Optional

from fsspec.implementations.local import LocalFileSystem

from ._fs_paths import Pair
from .errors import InvalidArgument


class Sources(LocalFileSystem):  # type: ignore[misc]
    """Follows symbolic links. Raises OSError for a cycle, and for a directory that it cannot read."""

    def isdir(self, path: Any) -> bool:
        return os.path.isdir(self._strip_protocol(path))

    def isfile(self, path: Any) -> bool:
        return os.path.isfile(self._strip_protocol(path))

    def find(self, path: str, maxdepth: Optional[int] = None, **_: Any) -> Dict[str, Any]:
        """Returns files and directories with their type. All that is no directory counts as a file."""
        found: Dict[str, Any] = {}
        pending = [(path, [os.path.realpath(path)])]
        while pending:
            directory, above = pending.pop()
            for name in (posixpath.join(directory, entry) for entry in os.listdir(directory)):
                is_directory = os.path.isdir(name)
                found[name] = {"type": "directory" if is_directory else "file"}
                if is_directory and len(above) != maxdepth:
                    real = os.path.realpath(name)
                    if any((outer + os.sep).startswith(real.rstrip(os.sep) + os.sep) for outer in above):
                        raise OSError(errno.ELOOP, "this link leads to a directory above it; remove it", name)
                    pending.append((name, [*above, real]))
        return found


def check_sources(found: List[Pair]) -> None:
    """Raises an error unless each file can be read and has its own target."""
    sources: Dict[str, str] = {}
    for source, target, _ in (pair for pair in found if not pair.is_directory):
        if os.path.islink(source) and not os.path.exists(source):
            raise FileNotFoundError(errno.ENOENT, "the target of this link is missing; repair or remove it", source)
        if not stat.S_ISREG(os.stat(source).st_mode):
            raise InvalidArgument(f"{source} is a pipe, socket or device; move it out of the directory")
        open(source, "rb").close()
        if sources.setdefault(target, source) != source:
            raise InvalidArgument(f"{sources[target]} and {source} would both become {target}; put them separately")
