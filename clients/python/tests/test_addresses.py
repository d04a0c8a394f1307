"""Releases through fsspec: their addresses, the upload of a local directory, and verified downloads."""

import base64
import hashlib
import http.client
import http.server
import io
import os
import pathlib
import pickle
import ssl
import tempfile
import threading
from unittest import mock

import rig
import tiercel
from test_filesystem import Case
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
        return r.release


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


class Liar(http.server.BaseHTTPRequestHandler):
    """A proxy that replaces bytes in the responses, as the dict `lies` of its server says."""

    def relay(self) -> None:
        tls = ssl.create_default_context(cafile=rig.shared().ca)
        node = http.client.HTTPSConnection(rig.shared().http, context=tls)
        self.headers["Authorization"] = "Bearer " + rig.shared().token
        node.request(self.command, self.path, self.rfile.read(int(self.headers["Content-Length"] or 0)), self.headers)
        got = node.getresponse()
        headers = "".join(f"{name}: {value}\r\n" for name, value in got.getheaders())
        response = f"HTTP/1.1 {got.status} X\r\nConnection: close\r\n{headers}\r\n".encode() + got.read()
        node.close()
        for old, new in self.server.lies.items():
            response = response.replace(old, new)
        self.wfile.write(response)

    do_GET = do_HEAD = do_POST = do_DELETE = relay


class Verification(WithLocal):
    GOOD, EVIL = with_crc(b"good" * 5), with_crc(b"evil" * 5)

    def setUp(self) -> None:
        super().setUp()
        self.pin = self.publish("v1", {"d/a": self.GOOD, "d/é": b""}, block_size=8).id
        self.proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Liar)
        threading.Thread(target=self.proxy.serve_forever).start()
        self.addCleanup(self.proxy.server_close)
        self.addCleanup(self.proxy.shutdown)

    def reads(self, ref, lies, **options):
        """Returns each way to download through the proxy. The last two use an address."""
        self.proxy.lies, self.stream = lies, io.BytesIO()
        server, d, to = f"127.0.0.1:{self.proxy.server_port}", self.d, self.local
        fs = type(self.fs)(server, skip_instance_cache=True, spread=False, **options)
        return [
            lambda: fs.client.get(d + "/d/a", release=ref),
            lambda: fs.client.download(d + "/d/a", self.stream, release=ref),
            lambda: fs.client.download_release(d, to / "all", ref),
            lambda: type(fs)(server, release=ref, patience=0, **options).get(d + "/d/*", f"{to}/glob/"),
            lambda: fs.get(f"{d}@{ref}/", f"{to}/tree", recursive=True),
            lambda: fs.cat(f"{d}@{ref}/d/a"),
        ]

    def installed(self):
        return [p.read_bytes() for p in self.local.rglob("*") if p.is_file() and ".tiercel" not in p.parts]

    def test_nothing_is_installed_if_the_server_lies(self) -> None:
        good, evil = (hashlib.sha256(data).hexdigest().encode() for data in (self.GOOD, self.EVIL))
        content = {self.GOOD: self.EVIL}
        for forged in content, {**content, b": " + good: b": " + evil}, {**content, good: evil}:
            for read in self.reads(self.pin[:8], forged)[:-2] + self.reads(self.pin, forged):
                self.assertRaises(tiercel.Corrupt, read)
            self.assertEqual((self.installed(), self.stream.getvalue()), ([], b""))
        self.assertRaises(tiercel.Corrupt, self.reads("v1", content)[0])
        for read in self.reads(self.pin, {}):
            read()
        self.assertEqual(sorted(self.installed()), [b""] * 3 + [self.GOOD] * 3)

    def test_another_address_cannot_turn_off_the_verification_of_a_pin(self) -> None:
        other = f"{self.d[:-3]}@v1/{self.pin}/log"  # the id is where the ref of self.d would be
        lie = {"releases": [{"directory": self.d + "/", "id": self.pin}]}
        with mock.patch.object(type(self.fs.client._calls), "json", return_value=lie):
            self.assertRaises(tiercel.Corrupt, self.fs._addresses.view, other)

    def test_40_digits_that_are_not_the_id_need_trust(self) -> None:
        self.publish("a" * 40, {"d/a": self.EVIL})
        for read in self.reads("a" * 40, {}):
            self.assertRaisesRegex(tiercel.PreconditionFailed, "trust_server", read)
        for read in self.reads("a" * 40, {}, trust_server=True):
            read()
        self.c.put(plain := f"{self.d}-plain@{self.pin}/a", self.EVIL)
        self.assertRaisesRegex(tiercel.NotFound, "trust_server", self.fs.cat, plain)
