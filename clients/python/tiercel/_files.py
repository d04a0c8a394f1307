"""The part of Client that its helpers use. They import this module, because client.py imports them."""

from __future__ import annotations

from typing import Callable, Optional, Protocol

from ._calls import Calls
from .types import FileInfo, Receipt


class Files(Protocol):
    _calls: Calls

    @property
    def put(self) -> Callable[..., Receipt]: ...

    def get(self, path: str, *, start: int = 0, end: Optional[int] = None, if_match: Optional[str] = None) -> bytes: ...

    def stat(self, path: str) -> FileInfo: ...
