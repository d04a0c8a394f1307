"""Selects the files of a copy, move, upload, download or removal, and their targets.

The rules are those of fsspec's page "Copying files and directories". fsspec applies them only inside its own methods,
so that a move cannot use them, and older versions such as Debian's follow other rules.
"""

from __future__ import annotations

import fnmatch
import os
import posixpath
import re
from pathlib import Path
from typing import Any, Dict, List, NamedTuple, Optional, Tuple

from .errors import Conflict, InvalidArgument, NotFound, PermissionDenied

WILDCARD = re.compile(r"[*?[]")


class Pair(NamedTuple):
    source: str
    target: str
    is_directory: bool


def is_list(paths: Any) -> bool:
    return not isinstance(paths, (str, os.PathLike))


def has_slash(path: Any) -> bool:
    return os.fspath(path).endswith(("/", os.sep))


def select(fs: Any, source: Any, recursive: bool, maxdepth: Optional[int]) -> Tuple[str, Dict[str, bool]]:
    """Returns the kind of a source (file, directory or pattern), and whether each path that it selects is a directory.

    A path that exists is never a pattern. Raises NotFound if nothing matches.
    """
    if maxdepth is not None and maxdepth < 1:
        raise InvalidArgument("maxdepth must be at least 1")
    path = fs._strip_protocol(source)
    if not has_slash(source) and fs.isfile(path):
        return "file", {path: False}
    if fs.isdir(path + "/"):
        kind, found = "directory", _find(fs, path, maxdepth) if recursive else {}
    else:
        kind, found = "pattern", _glob(fs, path, maxdepth)
        if not found:
            raise NotFound(f"there is no file or directory {path}")
        if recursive and maxdepth != 1:
            for directory in [name for name, is_directory in found.items() if is_directory]:
                found.update(_find(fs, directory, maxdepth and maxdepth - 1))
    whole_directories = recursive and maxdepth is None
    return kind, {name: is_directory for name, is_directory in found.items() if whole_directories or not is_directory}


def pairs(fs: Any, source: Any, target_fs: Any, target: Any, recursive: bool, maxdepth: Optional[int]) -> List[Pair]:
    """Returns the target of each path that `source` selects."""
    if is_list(target):
        sources = list(source) if is_list(source) else sorted(select(fs, source, recursive, maxdepth)[1])
        if len(sources) != len(target):
            raise InvalidArgument(f"there are {len(sources)} sources, but {len(target)} targets")
        return [Pair(fs._strip_protocol(s), target_fs._strip_protocol(t), fs.isdir(s)) for s, t in zip(sources, target)]
    root = target_fs._strip_protocol(target).rstrip("/")
    if is_list(source):
        found = {k: v for one in source for k, v in select(fs, one, recursive, maxdepth)[1].items()}
        return [Pair(name, f"{root}/{posixpath.basename(name)}", False) for name in sorted(found) if not found[name]]
    kind, found = select(fs, source, recursive, maxdepth)
    if not found:
        return []
    if kind == "pattern":
        base = posixpath.commonpath(list(found)) if len(found) > 1 else posixpath.dirname(next(iter(found)))
    else:
        base = fs._strip_protocol(source)
        if goes_inside(source, target_fs, target):
            base = posixpath.dirname(base)
    return [Pair(name, root + name[len(base.rstrip("/")) :], found[name]) for name in sorted(found)]


def relative_to(root: str, found: List[Pair]) -> List[Pair]:
    """Makes a download's targets relative to root, and resolves their directories. A link to a file is replaced.

    Raises Conflict if a symbolic link leads out of root.
    """
    real, relative = Path(root).resolve(), []
    for pair in found:
        directory, name = (pair.target, "") if pair.is_directory else os.path.split(pair.target)
        resolved = Path(directory).resolve()
        if not resolved.is_relative_to(real):
            raise Conflict(f"{directory} leads out of {root} through a symbolic link; remove the link")
        relative.append(pair._replace(target=str(resolved.relative_to(real) / name)))
    return relative


def goes_inside(source: Any, target_fs: Any, target: Any) -> bool:
    """Reports whether the source keeps its name inside the target. With a last slash it stands for its content."""
    try:
        return not has_slash(source) and (has_slash(target) or target_fs.isdir(target))
    except PermissionDenied:  # a token may write where it cannot read
        return False


def _find(fs: Any, directory: str, maxdepth: Optional[int]) -> Dict[str, bool]:
    found = fs.find(directory, maxdepth=maxdepth, withdirs=True, detail=True)
    return {directory: True, **{name: info["type"] == "directory" for name, info in found.items()}}


def _glob(fs: Any, pattern: str, maxdepth: Optional[int]) -> Dict[str, bool]:
    wildcard = WILDCARD.search(pattern)
    if not wildcard:
        return {}
    root = pattern[: wildcard.start()].rpartition("/")[0]
    if not fs.isdir(root + "/"):
        return {}
    segments = pattern[len(root) + 1 :].split("/")
    depth = maxdepth and segments.index("**") + maxdepth if "**" in segments else len(segments)
    found = _find(fs, root or "/", depth)
    return {name: found[name] for name in found if _matches(segments, name[len(root) :].rstrip("/").split("/")[1:])}


def _matches(pattern: List[str], path: List[str]) -> bool:
    if pattern[:1] == ["**"]:
        return any(_matches(pattern[1:], path[skipped:]) for skipped in range(len(path) + 1))
    if not pattern or not path:
        return pattern == path
    return fnmatch.fnmatchcase(path[0], pattern[0]) and _matches(pattern[1:], path[1:])
