import asyncio
import os
import pathlib
import tempfile
import unittest
from unittest import mock

import rig

import tiercel


class Uploads(unittest.TestCase):
    def setUp(self):
        self.c = rig.shared().client(tenant="uploads")
        self.addCleanup(self.c.close)

    def test_a_producer_continues_after_the_node_was_killed(self):
        node = rig.Node()
        self.addCleanup(node.close)
        with node.client() as c:
            c.upload("/models/a", "run", meta={"run": "7"}).append(b"one")
        node.kill()
        node.start()
        with node.client() as c:
            u = c.upload("/models/a", "run", meta={"run": "7"})
            self.assertEqual((1, 3), (u.parts, u.size_bytes))
            u.append(b", two")
            self.assertEqual(u.complete().version, u.complete().version)
            self.assertEqual((b"one, two", {"run": "7"}), (c.get("/models/a"), c.stat("/models/a").meta))

    def test_parts_of_two_clients_are_never_mixed(self):
        u = self.c.upload("/mixed", "key")
        u.append(b"mine")
        self.c.upload("/mixed", "key").put_part(1, b"ours")
        self.assertRaises(tiercel.Conflict, u.complete)
        self.assertIn(u.id, [u["upload_id"] for u in self.c.uploads()])
        self.c.abort_upload(u.id)
        self.assertRaises(tiercel.NotFound, u.append, b"late")

    def test_a_producer_that_continues_at_a_gap_stores_nothing_twice(self):
        u = self.c.upload("/gap", "key")
        for shard in (0, 2, 3):
            u.put_part(shard + 1, b"%d" % shard)
        u = self.c.upload("/gap", "key")
        for shard in range(u.parts, 4):
            self.assertRaises(tiercel.Conflict, u.complete)
            u.append(b"%d" % shard)
        u.append(memoryview(b"4-5-")[::2])
        u.complete()
        self.assertEqual(b"012345", self.c.get("/gap"))

    def test_a_file_without_a_true_size_is_not_stored_as_an_empty_one(self):
        for name in filter(os.path.exists, ("/dev/zero", "/proc/version")):
            self.assertRaises(OSError, self.c.upload_file, "/sizeless", name)
        self.assertRaises(tiercel.NotFound, self.c.get, "/sizeless")

    def test_a_file_resumes_with_the_parts_that_differ(self):
        with tempfile.TemporaryDirectory() as folder, mock.patch("tiercel.upload.PART_BYTES", 2):
            file = pathlib.Path(folder, "f")
            file.write_bytes(b"aabbccdd")
            with mock.patch.object(tiercel.Upload, "complete", side_effect=KeyboardInterrupt):
                self.assertRaises(KeyboardInterrupt, self.c.upload_file, "/file", file, meta={"other": "options"})
                self.assertRaises(KeyboardInterrupt, self.c.upload_file, "/file", file)
            file.write_bytes(b"aaBBcc")
            with mock.patch.object(self.c._calls, "json", wraps=self.c._calls.json) as calls:
                self.c.upload_file("/file", file)
            self.assertEqual([b"BB"], [bytes(c.args[2]) for c in calls.call_args_list if c.args[0] == "PUT"])
            self.assertEqual(b"aaBBcc", self.c.get("/file"))
            self.assertRaises(tiercel.PreconditionFailed, self.c.upload_file, "/file", file, if_none_match="*")
            self.assertNotIn("/file", [u["path"] for u in self.c.uploads()])
            with mock.patch.object(tiercel.Upload, "put_part", side_effect=lambda *_: os.utime(file, (1, 1))):
                self.assertRaisesRegex(OSError, "changed while", self.c.upload_file, "/file", file)

    def test_asyncio_and_an_empty_file(self):
        async def main():
            async with tiercel.AsyncClient(rig.shared().url, **rig.shared().options(tenant="uploads")) as c:
                u = await c.upload("/async")
                await u.append(b"x")
                return [(await u.complete()).size_bytes for u in (u, await c.upload("/empty"))]

        self.assertEqual([1, 0], asyncio.run(main()))

    def test_many_are_listed_page_by_page(self):
        with rig.shared().client(tenant="many-uploads") as c:
            self.assertCountEqual([c.upload("/a").id for _ in range(51)], [u["upload_id"] for u in c.uploads()])

    def test_read_many_cuts_a_range(self):
        self.c.put("/digits", b"0123456789")
        self.assertEqual([("/digits", b"234")] * 2, list(self.c.read_many(["/digits"] * 2, start=2, end=5)))
