"""Parts of large arrays."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

from . import _npy
from ._files import Files
from .errors import InvalidArgument

if TYPE_CHECKING:
    import numpy as np

HEADER_BYTES = 4096
GAP_BYTES = 64 << 10  # rows nearer than this are read with one request


class ArrayFile:
    """A .npy file whose rows are read when they are asked for.

    `a[5]`, `a[1000:1064]` and `a[1000:1064, :10]` read one range of rows, `a[[3, 900, 17]]` a few. `numpy.asarray(a)`
    reads all of it. All of it is of the version that was there when it was opened.
    """

    def __init__(self, client: Files, path: str) -> None:
        self.path, self._client = path, client
        info = client.stat(path)
        self._etag = info.etag
        head = client.get(path, end=min(HEADER_BYTES, info.size_bytes), if_match=info.etag)
        try:
            self.shape, fortran, self.dtype, self._begin = _npy.read_header(head)
        except ValueError as e:
            raise InvalidArgument(f"{path} is no .npy file: {e}") from e
        if fortran and len(self.shape) > 1 or not self.shape:
            raise InvalidArgument(
                f"{path} has no rows that lie together; download it, and store it with numpy.ascontiguousarray"
            )
        self._row_bytes = self.dtype.itemsize * math.prod(self.shape[1:])

    def __len__(self) -> int:
        return int(self.shape[0])

    @property
    def ndim(self) -> int:
        return len(self.shape)

    def __repr__(self) -> str:
        return f"<ArrayFile {self.path} {self.dtype} {self.shape}>"

    def __array__(self, dtype: Any = None, copy: Any = None) -> np.ndarray:
        rows = self[:]
        return rows if dtype is None else rows.astype(dtype)

    def __getitem__(self, key: Any) -> Any:
        import numpy as np

        if isinstance(key, tuple) and not key:  # all rows, as in numpy and h5py
            return self[:]
        first, rest = (key[0], key[1:]) if isinstance(key, tuple) else (key, ())
        if first is Ellipsis:
            return self[:][key]
        if isinstance(first, slice):
            chosen = range(len(self))[first]
            if not chosen:
                rows = self._rows(0, 0)
            else:
                low, high = min(chosen[0], chosen[-1]), max(chosen[0], chosen[-1]) + 1
                rows = self._rows(low, high)[:: chosen.step]
            return rows[(slice(None), *rest)] if rest else rows
        index = np.asarray(first)
        if index.ndim == 0 and index.dtype.kind in "iu":
            at = range(len(self))[int(index)]
            # One indexing step, because numpy combines a number or a list with the lists on later axes.
            return self._rows(at, at + 1)[(0, *rest)]
        if index.dtype == bool and index.shape == (len(self),):
            index = np.flatnonzero(index)
        if index.ndim != 1 or index.size and index.dtype.kind not in "iu":
            raise IndexError("rows are chosen by a number, a slice, or a list of numbers")
        rows = self._some(index.astype(np.int64))
        return rows[(np.arange(len(rows)), *rest)] if rest else rows

    def _rows(self, start: int, end: int) -> np.ndarray:
        import numpy as np

        data = (
            self._client.get(
                self.path,
                start=self._begin + start * self._row_bytes,
                end=self._begin + end * self._row_bytes,
                if_match=self._etag,
            )
            if end > start
            else b""
        )
        return np.frombuffer(bytearray(data), self.dtype).reshape(end - start, *self.shape[1:])

    def _some(self, index: np.ndarray) -> np.ndarray:
        """Reads rows in any order, neighbours together."""
        import numpy as np

        n = len(self)
        if index.size and (index.min() < -n or index.max() >= n):
            raise IndexError(f"the array has {n} rows")
        index = np.where(index < 0, index + n, index)
        out = np.empty((len(index), *self.shape[1:]), self.dtype)
        order = np.argsort(index, kind="stable")
        apart = np.flatnonzero(np.diff(index[order]) * self._row_bytes > GAP_BYTES + self._row_bytes) + 1
        for group in np.split(order, apart) if index.size else []:
            low = int(index[group[0]])
            out[group] = self._rows(low, int(index[group[-1]]) + 1)[index[group] - low]
        return out
