import io
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import rig
import tiercel
from tiercel import _crc32c

try:
    import numpy as np
except ImportError:
    np = None
try:
    import fsspec
except ImportError:
    fsspec = None
try:
    import torch
except ImportError:
    torch = None


class Checksums(unittest.TestCase):
    def test_the_known_value(self) -> None:
        c = _crc32c.Checksum()
        c.update(b"123456789")
        self.assertEqual(c.text(), "4waSgw==")

    def test_every_method_agrees_with_the_table(self) -> None:
        def text(pieces: list, native: object, numpy: object) -> str:
            c = _crc32c.Checksum()
            with mock.patch.multiple(_crc32c, native=native, np=numpy):
                for piece in pieces:
                    c.update(piece)
            return c.text()

        for size in (1, 847, 848, 1695, 4099, 13_554, 13_555, 65536, 6777 * 16, _crc32c._BLOCK + 3):
            data = os.urandom(5 + size)
            want = text([data[at : at + 500] for at in range(0, len(data), 500)], None, None)  # too short to be folded
            for method in ((_crc32c.native, None), (None, np), (None, None)):
                self.assertEqual(text([data[:5], data[5:]], *method), want, (size, method))


@unittest.skipUnless(np, "needs numpy")
class Arrays(unittest.TestCase):
    def setUp(self) -> None:
        self.c = rig.shared().client(patience=10)

    def test_vectors_are_gathered_in_the_order_asked_for(self) -> None:
        vectors = np.random.RandomState(1).rand(5000, 16).astype("f4")
        with self.c.writer("/gather/") as w:
            for i, vector in enumerate(vectors):
                w.add(f"{i}.npy", vector)
        order = np.random.RandomState(2).permutation(5000)
        np.testing.assert_array_equal(self.c.gather(f"/gather/{i}.npy" for i in order), vectors[order])
        out = np.empty((2, 16), "f4")
        self.assertIs(self.c.gather(["/gather/1.npy", "/gather/0.npy"], out=out), out)
        np.testing.assert_array_equal(out, vectors[[1, 0]])
        with self.assertRaisesRegex(tiercel.NotFound, "/gather/none"):
            self.c.gather(["/gather/1.npy", "/gather/none"])

    def test_arrays_of_any_layout(self) -> None:
        whole = np.arange(24, dtype="i8").reshape(2, 3, 4)
        arrays = [
            whole,
            whole.T,
            whole[:, ::2],
            np.float64(3.5),
            np.array(["a", "bc"]),
            np.array(["2026-01-01"], "M8[D]"),
            np.zeros((0, 4)),
            whole.astype(">i8"),
            np.array([True, False]),
        ]
        with self.c.writer("/layout/") as w:
            for i, array in enumerate(arrays):
                w.add(str(i), array)
        for i, array in enumerate(arrays):
            with self.subTest(i):
                np.testing.assert_array_equal(np.load(io.BytesIO(self.c.get(f"/layout/{i}"))), array)
                np.testing.assert_array_equal(self.c.gather([f"/layout/{i}"] * 3)[2], array)

    def test_names_that_need_longer_archives_and_files_of_another_order(self) -> None:
        array = np.asfortranarray(np.arange(6.0).reshape(2, 3))
        with self.c.open("/ü.npy", "wb") as f:
            np.save(f, array)
        self.c.put("/c.npy", array)
        for paths in (["/ü.npy", "/c.npy"], ["/c.npy", "/ü.npy"]):
            np.testing.assert_array_equal(self.c.gather(paths), [array, array])
        self.c.put("/other.npy", np.zeros(7))
        with self.assertRaisesRegex(tiercel.InvalidArgument, "/other.npy"):
            self.c.gather(["/c.npy", "/other.npy"])

    def test_parts_of_an_array(self) -> None:
        array = np.random.RandomState(3).rand(1000, 7, 3)
        self.c.put("/array.npy", array)
        a = self.c.open_array("/array.npy")
        self.assertEqual((len(a), a.shape, a.dtype), (1000, (1000, 7, 3), array.dtype))
        keys = [
            5,
            -1,
            slice(100, 200),
            slice(None, None, -3),
            slice(7, 3),
            [999, 0, -2, 0],
            [],
            np.s_[10:20, :2, 1],
            np.s_[[0, 2], [1, 2]],
            np.s_[1, :, [1, 2]],
            np.s_[3, 4],
            np.s_[..., 0],
            np.arange(1000) % 400 == 7,
        ]
        for key in keys:
            with self.subTest(key if not isinstance(key, np.ndarray) else "mask"):
                np.testing.assert_array_equal(a[key], array[key])
        np.testing.assert_array_equal(np.asarray(a), array)
        for wrong in (1000, [1000], -1001):
            with self.assertRaises(IndexError):
                a[wrong]

    @unittest.skipUnless(torch, "needs torch")
    def test_a_data_set_in_several_workers(self) -> None:
        from tiercel.torch import ArrayDataset

        x, y = np.random.RandomState(3).rand(100, 4).astype("f4"), np.arange(100)
        self.c.put("/train/x.npy", x)
        self.c.put("/train/y.npy", y)
        data = ArrayDataset("/train/x.npy", "/train/y.npy", client=self.c)
        found = list(torch.utils.data.DataLoader(data, batch_size=10, num_workers=2))
        np.testing.assert_array_equal(torch.cat([f[0] for f in found]), x)
        np.testing.assert_array_equal(torch.cat([f[1] for f in found]), y)


class Installed(unittest.TestCase):
    def test_pip_installs_a_package_that_fsspec_finds(self) -> None:
        """pandas.read_csv("tiercel://…") works with nothing but an installed package."""
        source = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
        asked = subprocess.run(
            [sys.executable, "-c", "import setuptools, wheel, pip; print(setuptools.__version__)"],
            capture_output=True,
            text=True,
        )
        if int((asked.stdout or "0").split(".")[0]) < 61:
            self.skipTest("needs pip, wheel and setuptools 61")
        with tempfile.TemporaryDirectory() as place:
            shutil.copytree(
                source, place + "/source", ignore=shutil.ignore_patterns("build", "*.egg-info", "__pycache__")
            )
            subprocess.run(
                [
                    sys.executable,
                    "-m",
                    "pip",
                    "install",
                    "--quiet",
                    "--no-build-isolation",
                    "--no-deps",
                    "--root-user-action",
                    "ignore",
                    "--target",
                    place + "/site",
                    place + "/source",
                ],
                check=True,
                stderr=subprocess.PIPE,
            )
            rig.shared().client().put("/installed.csv", b"a,b\n1,2\n")
            code = "import tiercel; assert tiercel.__file__.startswith(%r), tiercel.__file__\n" % place
            if fsspec:
                code += "import fsspec; print(fsspec.open('tiercel://installed.csv').open().read())"
            subprocess.run(
                [sys.executable, "-c", code],
                check=True,
                cwd=place,
                stdout=subprocess.DEVNULL,
                env={**os.environ, "PYTHONPATH": place + "/site", **rig.shared().env()},
            )


if __name__ == "__main__":
    unittest.main()
