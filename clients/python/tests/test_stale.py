"""A node without a master serves reads that may be out of date."""

import importlib.util
import io
import pickle
import tarfile
import time
import unittest
import warnings
from unittest import mock

import rig
import tiercel

READS = {
    "get": lambda c: c.get("/models/a"),
    "stat": lambda c: c.stat("/models/a"),
    "exists": lambda c: c.exists("/models/a"),
    "list": lambda c: list(c.list("/models/")),
    "list_folder": lambda c: c.list_folder("/models"),
    "open": lambda c: c.open("/models/a").read(),
    "download": lambda c: c.download("/models/a", io.BytesIO()),
    "read_many": lambda c: list(c.read_many(["/models/a"])),
}


class NoMaster(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cluster = cls.cluster = rig.Cluster()
        cls.addClassCleanup(cluster.close)
        cls.server, cls.dead = cluster.servers[0], cluster.servers[1]
        cluster.client(cls.server).put("/models/a", b"old")
        cluster.kill(1)
        cluster.kill(2)
        deadline = time.monotonic() + rig.PATIENCE_SECONDS
        with warnings.catch_warnings(record=True) as seen:
            warnings.simplefilter("always", tiercel.StaleReadWarning)
            while not any(w.category is tiercel.StaleReadWarning for w in seen):
                assert time.monotonic() < deadline, "no read was reported as stale"
                cluster.client(cls.server, allow_stale=True).stat("/models/a")

    def test_reads_fail_by_default(self) -> None:
        for name, read in READS.items():
            with self.subTest(name), self.assertRaisesRegex(tiercel.StaleRead, "allow_stale=True"):
                read(self.cluster.client([self.server, self.dead], patience=0.2))

    def test_allow_stale_accepts_them_with_a_warning(self) -> None:
        c = pickle.loads(pickle.dumps(self.cluster.client(self.server, allow_stale=True)))
        for name, read in READS.items():
            with self.subTest(name), self.assertWarns(tiercel.StaleReadWarning):
                self.assertTrue(read(c))

    @unittest.skipUnless(importlib.util.find_spec("fsspec"), "needs fsspec")
    def test_the_file_system_does_not_report_a_stale_file_as_missing(self) -> None:
        for name in ("cat", "ls", "info", "exists", "lexists", "isfile", "isdir", "find", "glob"):
            with self.subTest(name), self.assertRaises(tiercel.StaleRead):
                getattr(self.cluster.filesystem(patience=0.2), name)("/models/a")
        with self.assertWarns(tiercel.StaleReadWarning):
            self.assertEqual(self.cluster.filesystem(allow_stale=True).cat("/models/a"), b"old")


def archive(*contents: bytes) -> io.BytesIO:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for content in contents:
            info = tarfile.TarInfo("x")
            info.size, info.pax_headers = len(content), {"TIERCEL.unchecked": "true"} if content == b"stale" else {}
            tar.addfile(info, io.BytesIO(content))
    out.seek(0)
    out.server = "node"
    return out


class MasterLostInMidArchive(unittest.TestCase):
    def test_unchecked_entries_are_read_again(self) -> None:
        with mock.patch("tiercel._gather._ask", side_effect=[archive(b"first", b"stale"), archive(b"second")]):
            self.assertEqual(dict(tiercel.Client().read_many(["/a", "/b"])), {"/a": b"first", "/b": b"second"})


if __name__ == "__main__":
    unittest.main()
