"""Releases through fsspec: their addresses, the upload of a local directory, and verified downloads."""

import base64
import os
import pathlib
import pickle
import tempfile
from unittest import mock

import tiercel
from test_filesystem import Case
from tiercel import _reading
from tiercel._crc32c import Checksum


class WithLocal(Case):
    def setUp(self) -> None:
        super().setUp()
        place = tempfile.TemporaryDirectory()
        self.addCleanup(place.cleanup)
        self.local, self.at = pathlib.Path(place.name), self.d + "@v1"

    def publish(self, name, files, **options):
        with self.c.release(self.d, name) as r:
            for path, data in files.items():
                self.fs.pipe_file(r.url + path, data, **options)


class Addresses(WithLocal):
    def setUp(self) -> None:
        super().setUp()
        self.publish("v1", {"a": b"1111", "d/b.bin": b"1"})
        self.publish("v2", {"a": b"2222"})

    def reuse_the_name(self) -> None:
        self.c.delete_release(self.d, "v1")
        self.publish("v1", {"a": b"3333", "d/b.bin": b"3"})

    def test_an_address_shows_only_its_release(self) -> None:
        fs, at = self.fs, self.at
        self.c.put(at + "/planted", b"x")
        self.assertEqual(fs.ls("tiercel:/" + at, detail=False), [at + "/a", at + "/d"])
        self.assertEqual(fs.find(at), [at + "/a", at + "/d/b.bin"])
        self.assertEqual(fs.glob(at + "/*/*.bin"), [at + "/d/b.bin"])
        self.assertEqual(fs.cat_file(at + "/a", -3, -1), b"11")
        self.assertRaises(FileNotFoundError, fs.cat_file, at + "/planted")
        fs.copy(at + "/", self.d + "@plain/", recursive=True)
        self.assertEqual(fs.cat(self.d + "@plain/d/b.bin"), b"1")
        self.assertRaisesRegex(tiercel.Conflict, "@v2", fs.ls, self.d + "@latest")
        for call, *args in (fs.pipe_file, at + "/a", b""), (fs.rm, at, True), (fs.mv, at + "/a", self.d + "/b"):
            self.assertRaisesRegex(PermissionError, "read-only", call, *args)

    def test_an_open_file_keeps_its_release(self) -> None:
        with self.fs.open(self.at + "/a", cache_type="none") as file:
            self.assertEqual(file.read(1), b"1")
            self.reuse_the_name()
            self.assertEqual(self.fs.cat(self.at + "/a"), b"3333")
            self.assertEqual((pickle.loads(pickle.dumps(file)).read(), file.read()), (b"111", b"111"))

    def test_get_keeps_its_release(self) -> None:
        progress = mock.Mock(set_size=lambda _: self.reuse_the_name())
        self.fs.get(self.at + "/", str(self.local), recursive=True, callback=progress)
        self.assertEqual([(self.local / name).read_bytes() for name in ("a", "d/b.bin")], [b"1111", b"1"])

    def test_a_deleted_release_is_not_a_missing_file(self) -> None:
        self.fs.cat_file(self.at + "/a")
        self.c.delete_release(self.d, "v1")
        self.assertRaises(tiercel.Conflict, self.fs.cat_file, self.at + "/a")


class LocalDirectories(WithLocal):
    def setUp(self) -> None:
        super().setUp()
        for name in ("model", "shared"):
            (self.local / name).mkdir()
            (self.local / name / "a").write_bytes(b"x")
        self.odd = self.local / "model/odd"

    def put(self) -> None:
        self.fs.put(f"{self.local}/model/", self.d, recursive=True)

    def test_a_linked_directory_is_stored(self) -> None:
        self.odd.symlink_to("../shared")
        self.put()
        self.assertEqual(sorted(self.stored()), ["a", "odd/a"])

    def test_nothing_is_uploaded_if_a_file_would_be_missing(self) -> None:
        for to in ("missing", "odd", ".", "..", None):
            self.odd.symlink_to(to) if to else os.mkfifo(self.odd)
            self.assertRaisesRegex((OSError, tiercel.InvalidArgument), "odd", self.put)
            self.odd.unlink()
        self.odd.mkdir()
        with mock.patch("os.listdir", side_effect=[["a", "odd"], PermissionError()]):  # root can read everything
            self.assertRaises(PermissionError, self.put)
        twins = [f"{self.local}/model/a", f"{self.local}/shared/a"]
        self.assertRaisesRegex(tiercel.InvalidArgument, "both", self.fs.put, twins, self.d + "/")
        self.assertEqual(self.stored(), {})


def with_crc(data: bytes) -> bytes:
    checksum = Checksum()
    checksum.update(data)
    return data + base64.b64decode(checksum.text())[::-1]


class StatedHashes(WithLocal):
    def test_other_content_with_the_same_crc_is_rejected(self) -> None:
        good, forged = with_crc(b"good" * 5), with_crc(b"evil" * 5)
        for name, block_size, per_size in ("whole", None, 9), ("even", 8, 9), ("growing", 3, 2):
            with mock.patch("tiercel._fs_file.PARTS_OF_A_SIZE", per_size):
                self.publish(name, {"a": good}, block_size=block_size)
            to = self.local / name
            with mock.patch.object(_reading.Reading, "copy", lambda _, answer, sink: sink(forged)):
                self.assertRaisesRegex(tiercel.Corrupt, "SHA-256", self.fs.get, f"{self.d}@{name}/a", f"{to}/a")
                self.assertRaisesRegex(tiercel.Corrupt, "SHA-256", self.c.download_release, self.d, to)
            self.c.download_release(self.d, to)  # it must not take the rejected part for a complete one
            self.assertEqual(((to / "a").read_bytes(), self.fs.cat(f"{self.d}@{name}/a")), (good, good))
