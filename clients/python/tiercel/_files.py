"""The part of Client that its helpers use. They import this module, because client.py imports them."""

from __future__ import annotations

from typing import Callable, Optional, Protocol

from ._calls import Calls
from .types import FileInfo, Receipt


class Files(Protocol):
    _calls: Calls

    @property
    def put(self) -> Callable[..., Receipt]: ...

    @property
    def get(self) -> Callable[..., bytes]: ...

    def stat(self, path: str, *, release: Optional[str] = None) -> FileInfo: ...
