"""Arrays as .npy files (numpy's format), without importing numpy before somebody has an array."""

from __future__ import annotations

import functools
import io
from typing import Any, Tuple

from .errors import InvalidArgument


def is_array(data: Any) -> bool:
    """Reports whether data is a numpy array or scalar, or a tensor that numpy can read."""
    return hasattr(data, "__array__") and hasattr(data, "dtype")


def parts(array: Any) -> Tuple[bytes, Any]:
    """Returns the header and the content of the .npy file of an array."""
    import numpy as np

    if type(array) is not np.ndarray or not array.flags.c_contiguous:
        array = np.ascontiguousarray(array).reshape(np.shape(array))
    if array.dtype.hasobject:
        raise InvalidArgument(
            "an array of Python objects has no portable form; convert it to numbers or fixed-width strings"
        )
    return _header(array.dtype, array.shape), array.data if array.dtype.kind not in "mM" else array.view("i8").data


def dumps(array: Any) -> bytes:
    header, data = parts(array)
    return header + bytes(data)


@functools.lru_cache(maxsize=256)
def _header(dtype: Any, shape: Tuple[int, ...]) -> bytes:
    import numpy as np

    out = io.BytesIO()
    np.lib.format.write_array_header_1_0(
        out, {"descr": np.lib.format.dtype_to_descr(dtype), "fortran_order": False, "shape": shape}
    )
    return out.getvalue()


def read_header(data: bytes) -> Tuple[Tuple[int, ...], bool, Any, int]:
    """Returns shape, whether it is in Fortran order, dtype, and where the content begins. Raises ValueError if data is
    no .npy file, or too short to hold its header."""
    import numpy as np

    file = io.BytesIO(data)
    version = np.lib.format.read_magic(file)
    read = np.lib.format.read_array_header_1_0 if version == (1, 0) else np.lib.format.read_array_header_2_0
    shape, fortran, dtype = read(file)
    return shape, fortran, dtype, file.tell()
