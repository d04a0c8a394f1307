import io
import multiprocessing
import os
import pathlib
import pickle
import socket
import tempfile
import threading
import unittest
from unittest import mock

import rig
import tiercel
from tiercel import _http


class Files(unittest.TestCase):
    def setUp(self) -> None:
        self.c = rig.shared().client(patience=10)

    def test_a_file_comes_back_with_its_metadata(self) -> None:
        receipt = self.c.put(
            "/files/Grüße 1%.txt", b"hello", meta={"Author": "Zoë"}, content_type="text/plain", tier="rebuildable"
        )
        self.assertEqual((receipt.path, receipt.size_bytes, receipt.tier.asked), ("/files/Grüße 1%.txt", 5, 3))
        self.assertEqual(self.c.get("/files/Grüße 1%.txt"), b"hello")
        info = self.c.stat("/files/Grüße 1%.txt")
        self.assertEqual((info.meta, info.content_type, info.etag), ({"author": "Zoë"}, "text/plain", receipt.etag))
        self.assertEqual(self.c.receipt("/files/Grüße 1%.txt").version, receipt.version)

    @unittest.skipUnless(os.path.exists("/proc/version"), "needs Linux")
    def test_sources_with_a_misleading_length_are_stored_whole(self) -> None:
        self.c.put("/files/proc", pathlib.Path("/proc/sys/kernel/ostype"))
        self.assertEqual(self.c.get("/files/proc"), b"Linux\n")
        self.c.put("/files/wide", iter([memoryview(b"12345678").cast("I")]))
        self.assertEqual(self.c.get("/files/wide"), b"12345678")

    @unittest.skipUnless(hasattr(os, "mkfifo"), "needs Unix")
    def test_a_download_keeps_the_mode_of_a_file_and_writes_into_a_pipe(self) -> None:
        self.c.put("/files/kept", b"new")
        with tempfile.TemporaryDirectory() as directory:
            private, pipe = pathlib.Path(directory, "private"), pathlib.Path(directory, "pipe")
            private.touch(0o600)
            self.c.download("/files/kept", private)
            self.assertEqual((private.read_bytes(), private.stat().st_mode & 0o777), (b"new", 0o600))
            os.mkfifo(pipe)
            with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
                self.c.download("/files/kept", pipe)
                self.assertEqual(reader.read(), b"new")

    def test_every_kind_of_source_is_stored_whole(self) -> None:
        data = os.urandom(3_000_001)
        with tempfile.NamedTemporaryFile() as file:
            file.write(data)
            file.flush()
            path = pathlib.Path(file.name)
            with open(path, "rb") as behind_first:
                behind_first.read(1)
                sources = [
                    (data, data),
                    (bytearray(data), data),
                    (path, data),
                    (io.BytesIO(data), data),
                    (behind_first, data[1:]),
                    (iter([data[:10], b"", data[10:]]), data),
                    (b"", b""),
                    (io.BytesIO(), b""),
                ]
                for source, want in sources:
                    with self.subTest(type(source).__name__):
                        self.assertEqual(self.c.put("/files/source", source).size_bytes, len(want))
                        self.assertEqual(self.c.get("/files/source"), want)

    def test_a_large_body_is_sent_in_pieces_that_each_have_the_whole_timeout(self) -> None:
        sock = mock.Mock(spec=["send"], send=mock.Mock(return_value=1000))
        _http._send(sock, bytes(5000), watch=False)
        self.assertEqual([5000, 4000, 3000, 2000, 1000], [len(call.args[0]) for call in sock.send.call_args_list])

    def test_a_refused_body_is_not_sent_to_its_end(self) -> None:
        sock = mock.Mock(send=mock.Mock(side_effect=len))
        with mock.patch.object(_http, "_readable", return_value=True):
            self.assertRaises(BrokenPipeError, _http._send, sock, bytes(5_000_000), watch=True)
        self.assertEqual(1, sock.send.call_count)

    def test_a_name_is_not_taken_for_content(self) -> None:
        with self.assertRaisesRegex(tiercel.InvalidArgument, "pathlib.Path"):
            self.c.put("/files/name", "weights.bin")

    def test_errors_are_classes_with_a_code_and_a_request(self) -> None:
        with self.assertRaises(tiercel.NotFound) as caught:
            self.c.get("/files/none")
        self.assertIsInstance(caught.exception, FileNotFoundError)
        self.assertEqual((caught.exception.code, caught.exception.status), ("not_found", 404))
        self.assertTrue(caught.exception.request_id)
        again = pickle.loads(pickle.dumps(caught.exception))
        self.assertEqual((type(again), str(again)), (tiercel.NotFound, str(caught.exception)))
        with self.assertRaises(tiercel.InvalidArgument):
            self.c.put("/files/../x", b"")
        with self.assertRaises(tiercel.Unavailable), self.assertLogs("tiercel"):
            tiercel.Client(f"127.0.0.1:{rig.free_port()}", patience=0).get("/a")

    def test_a_server_that_died_before_its_first_answer_is_waited_for(self) -> None:
        listener = socket.create_server(("127.0.0.1", 0))
        c = tiercel.Client(f"127.0.0.1:{listener.getsockname()[1]}")

        def die() -> None:
            with listener.accept()[0] as conn, listener:
                conn.recv(1)

        class WaitedTwice(Exception):
            pass

        threading.Thread(target=die).start()
        with mock.patch("tiercel._calls.Backoff.wait", side_effect=[None, WaitedTwice]):
            self.assertRaises(WaitedTwice, c.put, "/a", b"x")

    def test_conditional_writes(self) -> None:
        first = (
            self.c.put("/files/once", b"1", if_none_match="*")
            if not self.c.exists("/files/once")
            else self.c.put("/files/once", b"1")
        )
        with self.assertRaises(tiercel.PreconditionFailed):
            self.c.put("/files/once", b"2", if_none_match="*")
        second = self.c.put("/files/once", b"2", if_match=first.etag)
        with self.assertRaises(tiercel.PreconditionFailed):
            self.c.put("/files/once", b"3", if_match=first.etag)
        with self.assertRaises(tiercel.PreconditionFailed):
            self.c.delete("/files/once", if_match=first.etag)
        self.c.delete("/files/once", if_match=second.etag)
        self.assertFalse(self.c.exists("/files/once"))

    def test_copy_move_and_delete(self) -> None:
        for path in ("/files/b", "/files/c"):
            self.c.delete(path, missing_ok=True)
        self.c.put("/files/a", b"a")
        self.assertEqual(self.c.copy("/files/a", "/files/b").size_bytes, 1)
        self.c.move("/files/b", "/files/c")
        with self.assertRaises(tiercel.TiercelError):
            self.c.move("/files/a", "/files/c")
        self.c.delete("/files/c")
        with self.assertRaises(tiercel.NotFound):
            self.c.delete("/files/c")

    def test_tenants_have_their_own_files(self) -> None:
        other = rig.shared().client(tenant="other")
        other.put("/files/mine", b"x")
        self.assertFalse(self.c.exists("/files/mine"))
        self.assertEqual([f.path for f in other.list()], ["/files/mine"])

    def test_a_listing_has_all_pages(self) -> None:
        with self.c.writer("/pages/", tier=3) as w:
            for i in range(2345):
                w.add(f"{i % 3}/{i:04}", b"")
        self.assertEqual(len({f.path for f in self.c.list("/pages/")}), 2345)
        self.assertEqual(self.c.list_folder("/pages"), ([], ["/pages/0/", "/pages/1/", "/pages/2/"]))
        self.assertEqual(len(self.c.list_folder("/pages/1")[0]), 782)

    def test_parts_of_a_file(self) -> None:
        self.c.put("/files/part", b"0123456789")
        self.assertEqual(self.c.get("/files/part", start=2, end=5), b"234")
        self.assertEqual(self.c.get("/files/part", start=7), b"789")
        self.assertEqual(self.c.get("/files/part", start=8, end=99), b"89")
        with self.c.open("/files/part") as f:
            self.assertEqual((f.seek(-3, io.SEEK_END), f.read(), f.read()), (7, b"789", b""))
            f.seek(1)
            self.assertEqual(f.read(2), b"12")
            self.c.put("/files/part", b"another one")
            f.seek(100_000)
            f.seek(0)
            with self.assertRaises(tiercel.PreconditionFailed):
                f.raw.read(3)

    def test_a_source_that_fails_leaves_the_old_file(self) -> None:
        def pieces(failure: BaseException):
            yield b"half" * 100_000
            raise failure

        self.c.put("/files/kept", b"old")
        for failure in (KeyboardInterrupt(), BrokenPipeError(), KeyError()):
            with self.subTest(failure), self.assertRaises(BaseException):
                self.c.put("/files/kept", pieces(failure))
        self.assertEqual(self.c.get("/files/kept"), b"old")

    def test_a_stream_is_stored_when_it_is_closed_and_not_after_an_exception(self) -> None:
        self.c.delete("/files/stream", missing_ok=True)
        with self.assertRaises(KeyError), self.c.open("/files/stream", "wb") as f:
            f.write(b"half")
            raise KeyError
        forgotten = self.c.open("/files/stream", "wb")
        forgotten.write(b"half")
        del forgotten
        self.assertFalse(self.c.exists("/files/stream"))
        with self.c.open("/files/stream", "wb", tier=3) as f:
            f.write(b"0000 and more")
            f.seek(0)
            f.write(b"1111")
        self.assertEqual((self.c.get("/files/stream"), f.receipt.tier.asked), (b"1111 and more", 3))

    def test_many_files_in_one_request(self) -> None:
        long = "/files/" + "ü" * 200
        self.c.put("/files/a", b"a")
        self.c.put(long, b"long" * 1000)
        asked = ["/files/a", "/files/none", long, "/files/a"]
        self.assertEqual(
            list(self.c.read_many(asked, missing_ok=True)), list(zip(asked, [b"a", None, b"long" * 1000, b"a"]))
        )
        with self.assertRaisesRegex(tiercel.NotFound, "/files/none"):
            list(self.c.read_many(asked))

    def test_a_client_works_after_a_fork_and_in_a_new_process(self) -> None:
        for i in range(8):
            self.c.put(f"/fork/{i}", b"%d" % i * 100_000)  # leaves an open connection, which a child must not use
        for method in ("fork", "spawn"):
            with self.subTest(method), multiprocessing.get_context(method).Pool(2) as pool:
                found = pool.map_async(self.c.get, [f"/fork/{i % 8}" for i in range(64)], chunksize=1)
                for i in range(64):
                    self.assertEqual(self.c.get(f"/fork/{i % 8}"), b"%d" % (i % 8) * 100_000)
                self.assertEqual(found.get(30), [b"%d" % (i % 8) * 100_000 for i in range(64)])


if __name__ == "__main__":
    unittest.main()
