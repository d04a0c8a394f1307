"""The client, the file system and the command line, each with only the grants that an operation needs."""

import importlib.util
import json
import os
import tempfile
import unittest
import uuid
from pathlib import Path

import rig
import tiercel

FILES = ["a", "b", "sub/c"]


class MinimalGrants(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        local = tempfile.TemporaryDirectory()
        cls.addClassCleanup(local.cleanup)
        cls.local = Path(local.name)
        (cls.local / "tree/sub").mkdir(parents=True)
        for name in FILES:
            (cls.local / "tree" / name).write_text(name)
        (cls.local / "large").write_bytes(os.urandom(1 << 20) * 33)  # it is sent in parts
        cls.node = rig.Node()
        cls.addClassCleanup(cls.node.close)

    def setUp(self):
        self.dir = f"/teams/{uuid.uuid4().hex}/llm"

    def cli(self, token, line):
        with self.subTest(line):
            return self.node.run(*line.split(), "--token", token, cwd=self.local, input="piped")

    def token(self, actions):
        line = f"access token create t{uuid.uuid4().hex} --grant {actions}:{self.dir}/ -o json"
        return json.loads(self.cli(self.node.token, line))["token"]

    def client(self, actions):
        client = self.node.client(token=self.token(actions))
        self.addCleanup(client.close)
        return client

    def filesystem(self, actions, **options):
        if not importlib.util.find_spec("fsspec"):
            self.skipTest("needs fsspec")
        return self.node.filesystem(token=self.token(actions), **options)

    def stored(self):
        return [f.path[len(self.dir) + 1 :] for f in self.client("read").list(self.dir + "/")]

    def test_the_command_line(self):
        d, writer, reader = self.dir, self.token("write"), self.token("read")
        for line in (f"tree/a {d}/one", f"tree/a {d}/", f"tree/ {d}", f"large {d}/large", f"- {d}/piped"):
            self.cli(writer, "put " + line)
        self.assertEqual(self.stored(), ["a", "b", "large", "one", "piped", "sub/c"])
        for line in (f"get {d}/one one", f"get {d} copy", f"ls {d}", f"ls {d}/one", "ls /teams", "ls -r /"):
            self.cli(reader, line)
        self.cli(self.token("delete"), f"rm {d}/one")
        self.cli(self.token("read,delete"), f"rm -r {d}")
        self.assertEqual(self.stored(), [])

    def test_releases_from_the_command_line(self):
        publisher = self.token("write,publish")
        for name in ("v1", "v1", "v2"):
            self.cli(publisher, f"put tree/ {self.dir} --release {name}")
        self.cli(self.token("read"), f"get {self.dir} v1 --release v1")
        self.assertEqual(self.stored(), FILES)

    def test_releases_through_the_file_system(self):
        d = self.dir
        with self.assertRaises(tiercel.PermissionDenied), self.client("read,write").release(d, "v1"):
            self.fail("the block has run without the permission to publish")
        with self.client("write,publish").release(d, "v1", writers=["*"]) as staging:
            self.filesystem("write").pipe_file(staging.url + "icon@2x", b"x")
        self.assertEqual(self.filesystem("read").cat_file(d + "@v1/icon@2x"), b"x")
        for self.dir in (d + "@v1", d + "-other"):  # the directory of the next grant
            self.assertRaises(tiercel.PermissionDenied, self.filesystem("read").cat_file, d + "@v1/icon@2x")

    def test_an_id_is_verified_only_with_the_right_to_read_the_whole_release(self):
        d, owner = self.dir, self.client("write,publish")
        with owner.release(d, "v1") as staging:
            self.assertRaises(tiercel.PermissionDenied, self.client("write").put, staging.path + "planted", b"x")
            owner.put(staging.path + "sub/a", b"a")
        self.dir, pin = d + "/sub", staging.release.id
        with self.assertRaisesRegex(tiercel.PermissionDenied, "trust_server"):
            self.client("read").get(d + "/sub/a", release=pin)
        self.assertEqual(self.filesystem("read", trust_server=True).cat_file(f"{d}@{pin}/sub/a"), b"a")
        self.assertEqual(self.filesystem("read").cat_file(d + "@v1/sub/a"), b"a")
        self.assertEqual(self.filesystem("read", release="v1").cat_file(d + "/sub/a"), b"a")

    def test_the_client(self):
        d, writer, reader = self.dir, self.client("write"), self.client("read")
        writer.put(d + "/one", b"1")
        writer.upload_file(d + "/large", self.local / "large")
        writer.upload(d + "/resumed", "key").append(b"first ")
        resumed = writer.upload(d + "/resumed", "key")
        resumed.append(b"second")
        resumed.complete()
        self.assertEqual(reader.get(d + "/resumed"), b"first second")
        self.assertRaises(tiercel.PermissionDenied, writer.get, d + "/one")
        self.client("delete").delete(d + "/one")
        self.assertEqual(self.stored(), ["large", "resumed"])
        with self.client("write,publish").release(d, "v1", writers=["*"]) as staging:
            writer.put(staging.path + "weights", b"w")
        self.assertEqual(reader.download_release(d, self.local / "release").files, 1)

    def test_the_file_system(self):
        d, writer, reader = self.dir, self.filesystem("write"), self.filesystem("read")
        writer.put(f"{self.local}/tree/", d, recursive=True)
        writer.put(f"{self.local}/large", d + "/large")
        self.filesystem("delete").rm(d + "/b")
        self.assertEqual(reader.ls(d, detail=False), [d + "/a", d + "/large", d + "/sub"])
        reader.get(d, f"{self.local}/fs", recursive=True)
        self.assertEqual((self.local / "fs/sub/c").read_text(), "sub/c")
        self.assertRaises(tiercel.PermissionDenied, self.filesystem("delete").rm, d + "/sub", recursive=True)
        self.filesystem("read,delete").rm(d, recursive=True)
        self.assertEqual(self.stored(), [])

    def test_an_inner_release_is_never_mixed_into_an_outer_one(self):
        d, client = self.dir, self.client("read,write,delete,publish")
        for directory in (d + "/sub", d):
            client.put(d + "/sub/c", directory.encode())
            client.publish(directory, "v1")
        self.assertRaises(tiercel.Conflict, client.get, d + "/sub/c", release="v1")
        outer, inner = (self.filesystem("read", release="v1") for _ in range(2))
        self.assertRaises(tiercel.Conflict, outer.cat_file, d + "/sub/c")
        for fs, directory in ((outer, d), (inner, d + "/sub")):
            fs.ls(directory)
            self.assertEqual(fs.cat_file(d + "/sub/c"), directory.encode())
        self.assertRaises(tiercel.Conflict, inner.ls, d)
