"""The fsspec file system. tests/ml runs these tests with the current fsspec, too."""

import asyncio
import gc
import gzip
import io
import multiprocessing
import os
import pickle
import tempfile
import threading
import tracemalloc
import unittest
import uuid
from unittest import mock

import rig
import tiercel

try:
    from tiercel.fs import TiercelFileSystem
except ImportError:
    raise unittest.SkipTest("needs fsspec") from None


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.fs = rig.shared().filesystem(skip_instance_cache=True)
        self.c = self.fs.client
        self.d = "/fs/" + uuid.uuid4().hex

    def write(self, *names: str) -> None:
        self.fs.pipe({f"{self.d}/{name}": name.encode() for name in names})

    def stored(self) -> dict:
        return {f.path[len(self.d) + 1 :]: self.c.get(f.path) for f in self.c.list(self.d + "/")}

    def uploads(self) -> list:
        return [u for u in self.c.uploads() if u["path"].startswith(self.d)]


class Reading(Case):
    def test_get_follows_no_symbolic_link_out_of_its_target(self) -> None:
        self.write("a/b/c", "f")
        with tempfile.TemporaryDirectory() as local, tempfile.TemporaryDirectory() as outside:
            os.symlink(outside, local + "/a")
            os.symlink(outside + "/f", local + "/f")
            self.assertRaises(tiercel.Conflict, self.fs.get, self.d + "/", local, recursive=True)
            self.fs.get(self.d + "/f", local)
            self.assertEqual(os.listdir(outside), [])
            self.fs.get(self.d + "/f", local + "/a/")  # the user has named this link
            self.assertEqual(os.listdir(outside), ["f"])

    def test_get_follows_no_symbolic_link_that_appears_meanwhile(self) -> None:
        self.write("a/b/c")
        with tempfile.TemporaryDirectory() as local, tempfile.TemporaryDirectory() as outside:
            plant = mock.Mock(set_size=lambda _: os.symlink(outside, local + "/a"))
            with mock.patch("tiercel._root._reject_link"), self.assertRaises(OSError):
                self.fs.get(self.d + "/", local, recursive=True, callback=plant)
            self.assertEqual(os.listdir(outside), [])

    def test_get_rejects_names_that_would_be_one_file(self) -> None:
        def in_any_case(path) -> bool:
            return path.name.lower() in map(str.lower, os.listdir(path.parent))

        self.write("README", "readme")
        with tempfile.TemporaryDirectory() as local:
            with mock.patch("os.path.lexists", in_any_case), self.assertRaisesRegex(tiercel.Conflict, "one file"):
                self.fs.get(self.d + "/", local + "/new", recursive=True)
            self.fs.get(self.d + "/", local, recursive=True)
            self.assertEqual(sorted(os.listdir(local)), ["README", "readme"])

    def test_directories_and_files(self) -> None:
        fs, d = self.fs, self.d
        self.write("a/b.csv", "c.csv")
        self.assertEqual(fs.ls("tiercel:/" + d, detail=False), [d + "/c.csv", d + "/a"])
        self.assertEqual(fs.find(d), [d + "/a/b.csv", d + "/c.csv"])
        self.assertEqual(fs.glob(d + "/*/*.csv"), [d + "/a/b.csv"])
        self.assertTrue(fs.isdir(d + "/a") and fs.isfile(d + "/c.csv") and not fs.exists(d + "/none"))
        self.assertEqual(fs.info(d + "/c.csv"), fs.ls(d)[0])
        self.assertEqual([fs.cat_file(d + "/c.csv", start) for start in (-3, 2, 9)], [b"csv", b"csv", b""])
        self.assertRaises(FileNotFoundError, fs.ls, d + "/none")
        self.assertRaises(IsADirectoryError, fs.open, d + "/a")
        self.assertRaises(IsADirectoryError, fs.rm, d + "/a")

    def test_a_directory_marker_is_a_directory(self) -> None:
        fs, d = self.fs, self.d
        self.c.put(d + "/empty/.s3-directory", b"")
        self.assertEqual((fs.isdir(d + "/empty"), fs.ls(d + "/empty"), fs.find(d)), (True, [], []))
        fs.cp(d + "/empty", d + "/copy", recursive=True)
        fs.rmdir(d + "/empty")
        self.assertEqual(fs.ls(d, detail=False), [d + "/copy"])
        fs.rm(d, recursive=True)
        self.assertEqual(self.stored(), {})

    def test_an_open_file_never_mixes_versions(self) -> None:
        self.write("abcd")
        with self.fs.open(self.d + "/abcd", cache_type="none") as f:
            self.assertEqual(f.read(1), b"a")
            copy = pickle.dumps(f)
            self.assertEqual(pickle.loads(copy).read(), b"bcd")
            self.c.put(self.d + "/abcd", b"wxyz")
            self.assertRaises(tiercel.PreconditionFailed, f.read)
            self.assertRaises(tiercel.PreconditionFailed, pickle.loads(copy).read)

    def test_a_listed_path_outside_of_its_directory_is_rejected(self) -> None:
        self.write("a")
        listed = mock.Mock(path=self.d + "/../escaped")
        with tempfile.TemporaryDirectory() as place, mock.patch.object(self.c, "list", return_value=[listed]):
            self.assertRaises(tiercel.Corrupt, self.fs.get, self.d + "/", place, recursive=True)

    def test_it_works_after_a_fork(self) -> None:
        self.write("a")
        child = multiprocessing.get_context("fork").Process(target=self.fs.cp, args=(self.d + "/a", self.d + "/b"))
        child.start()
        child.join()
        self.assertEqual(self.stored(), {"a": b"a", "b": b"a"})

    def test_coroutines(self) -> None:
        async def run() -> None:
            fs = rig.shared().filesystem(asynchronous=True)
            await fs._pipe({self.d + "/a": b"1", self.d + "/b": b"2"})
            async with await fs.open_async(self.d + "/c", "wb") as f:
                await f.write(b"3")
            await fs._rm(self.d + "/a")
            self.assertEqual(await fs._cat(self.d + "/*"), {self.d + "/b": b"2", self.d + "/c": b"3"})

        asyncio.run(run())

    def test_a_new_file_system_waits_for_a_restarting_server(self) -> None:
        node = rig.Node()
        self.addCleanup(node.close)
        node.kill()
        wait = tiercel._calls.Backoff.wait

        def restart(backoff: object, *why: object) -> None:
            return wait(backoff, *why) if node.process.returncode is None else node.start()

        with mock.patch("tiercel._calls.Backoff.wait", restart), self.assertLogs("tiercel"):
            self.assertFalse(node.filesystem().exists("/a"))


class Writing(Case):
    def test_compressed_text_is_stored_by_close(self) -> None:
        with self.fs.open(self.d + "/a.gz", "wt", compression="infer", encoding="utf-8") as f:
            f.write("grün\n")
        self.assertEqual(gzip.decompress(self.stored()["a.gz"]).decode(), "grün\n")

    def test_an_exception_in_the_block_keeps_the_old_file(self) -> None:
        self.write("a")
        for mode, compression, data in (("wb", None, b"new"), ("w", None, "new"), ("wt", "gzip", "new")):
            with self.subTest(mode), self.assertRaises(KeyError):
                with self.fs.open(self.d + "/a", mode, block_size=2, compression=compression) as f:
                    f.write(data)
                    raise KeyError
        self.assertEqual((self.stored(), self.uploads()), ({"a": b"a"}, []))

    def test_close_stores_nothing_after_a_failed_part(self) -> None:
        f = self.fs.open(self.d + "/a", "wb", block_size=2)
        f.write(b"12")
        with mock.patch("tiercel.Upload.put_part", side_effect=tiercel.Unavailable("down")):
            self.assertRaises(tiercel.Unavailable, f.write, b"3456")
        f.close()
        self.assertEqual((self.stored(), self.uploads()), ({}, []))

    def test_a_large_write_needs_the_memory_of_a_part(self) -> None:
        data = os.urandom(24 << 20)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        self.fs.pipe_file(self.d + "/a", data, block_size=1 << 20)
        self.assertLess(tracemalloc.get_traced_memory()[1], 8 << 20)
        self.assertTrue(self.stored() == {"a": data})

    def test_a_transaction_stores_at_its_end_or_not_at_all(self) -> None:
        with self.assertRaises(KeyError), self.fs.transaction:
            self.write("failed")
            raise KeyError
        with self.fs.transaction:
            self.write("a")
            self.fs.touch(self.d + "/empty")
            with self.fs.open(self.d + "/z", "wb", compression="gzip") as f:
                f.write(b"z")
            self.assertEqual(self.stored(), {})
        self.assertEqual((list(self.stored()), self.uploads()), (["a", "empty", "z"], []))

    def test_a_failed_commit_ends_the_transaction(self) -> None:
        with self.assertRaises(FileExistsError), self.fs.transaction:
            self.fs.pipe_file(self.d + "/a", b"late", mode="create")
            self.c.put(self.d + "/a", b"first")
        self.write("b")
        self.assertEqual((self.stored(), self.uploads()), ({"a": b"first", "b": b"b"}, []))

    def test_a_transaction_does_not_capture_other_threads(self) -> None:
        other = threading.Thread(target=lambda: rig.shared().filesystem().pipe(self.d + "/a", b"a"))
        with rig.shared().filesystem().transaction:
            other.start()
            other.join()
            self.assertEqual(self.stored(), {"a": b"a"})

    def test_creating_and_appending_do_not_overwrite_a_concurrent_write(self) -> None:
        for mode, error in (("xb", FileExistsError), ("ab", tiercel.PreconditionFailed)):
            with self.subTest(mode), self.assertRaises(error), self.fs.open(self.d + "/a", mode) as f:
                f.write(b"late")
                self.c.put(self.d + "/a", mode.encode())
        with self.fs.open(self.d + "/a", "ab") as f:
            f.write(b"c")
        out = io.BytesIO()
        self.fs.get_file(self.d + "/a", out)
        self.assertEqual(out.getvalue(), b"abc")


class Moving(Case):
    def test_a_move_onto_itself_changes_nothing(self) -> None:
        self.write("x/a")
        for source, target in (("x/a", "x/a"), ("x/a", "x/"), ("x/a", "x"), ("x", "x/"), ("x", ""), ("x/*", "x")):
            self.fs.mv(f"{self.d}/{source}", f"tiercel:/{self.d}/{target}", recursive=True)
            self.assertEqual(self.stored(), {"x/a": b"x/a"}, (source, target))

    def test_a_move_that_would_overwrite_its_own_files_is_rejected(self) -> None:
        self.write("x/a", "x/x/a", "x/x/x/a")
        d, before = self.d, self.stored()
        for source, target in ((d + "/x", d + "/x/y"), (d + "/x/x/", d + "/x"), ([d + "/x/a", d + "/x/x/a"], d)):
            self.assertRaises(tiercel.InvalidArgument, self.fs.mv, source, target, recursive=True)
        self.assertEqual(self.stored(), before)

    def test_a_directory_moves_file_by_file_if_the_cluster_cannot_rename_it(self) -> None:
        self.write("0/a", "0/b/c", "0/e/.s3-directory")
        move = self.c.move
        errors = [tiercel.InvalidArgument(""), tiercel.TooLarge("")]
        for i, error in enumerate(errors):

            def files_only(source: str, target: str, **options: bool) -> None:
                if source.endswith("/"):
                    raise error
                move(source, target, **options)

            with mock.patch.object(self.c, "move", files_only):
                self.fs.mv(f"{self.d}/{i}", f"{self.d}/{i + 1}", recursive=True)
        self.assertEqual(list(self.stored()), ["2/a", "2/b/c", "2/e/.s3-directory"])

    def test_a_name_with_wildcards_means_that_file(self) -> None:
        self.write("a[1]", "a1")
        self.fs.rm(self.d + "/a[1]")
        self.assertEqual(list(self.stored()), ["a1"])

    def test_a_directory_is_renamed_with_one_request(self) -> None:
        self.write("x/a", "x/b/c")
        with mock.patch.object(self.c, "move", wraps=self.c.move) as move:
            self.fs.mv(self.d + "/x", self.d + "/y", recursive=True)
        self.assertEqual((move.call_count, list(self.stored())), (1, ["y/a", "y/b/c"]))


class Releases(Case):
    def publish(self, name: str) -> tiercel.Release:
        with self.c.release(self.d, name) as r:
            self.fs.pipe({r.url + "a": name.encode(), r.url + "sub/" + name: b""})
        return r.release

    def reader(self, release: str = "latest") -> "TiercelFileSystem":
        return rig.shared().filesystem(release=release)

    def test_a_reader_keeps_its_release_although_it_is_replaced_and_deleted(self) -> None:
        one, fs = self.publish("one"), self.reader()
        self.assertTrue(fs.exists(self.d + "/sub/one"))
        self.publish("two")
        self.assertEqual([self.reader(r).cat(self.d + "/a") for r in ("latest", "one")], [b"two", b"one"])
        self.c.delete_release(self.d, "one")
        copy = pickle.loads(pickle.dumps(fs))
        self.assertEqual([fs.head(self.d + "/a"), copy.head(self.d + "/a")], [b"one", b"one"])
        self.assertEqual(fs.find(self.d), [self.d + "/a", self.d + "/sub/one"])
        del fs
        gc.collect()  # ends the lease
        self.assertFalse(self.c.exists(self.d + "/a", release=one.id))
        for read in (copy.cat, copy.exists, copy.find):
            self.assertRaisesRegex(tiercel.Conflict, "was deleted", read, self.d + "/a")

    def test_a_release_is_read_only(self) -> None:
        self.publish("one")
        fs, a = self.reader(), self.d + "/a"
        for change, *args in ((fs.pipe, a, b""), (fs.rm, a), (fs.mv, a, a + "2"), (fs.cp, a, a + "2")):
            self.assertRaises(PermissionError, change, *args)

    def test_plain_files_are_not_a_release(self) -> None:
        self.write("a")
        self.assertRaisesRegex(FileNotFoundError, "no release latest", self.reader().open, self.d + "/a")

    def test_a_directory_with_releases_is_not_moved(self) -> None:
        self.publish("one")
        self.assertRaises(tiercel.Conflict, self.fs.mv, self.d, self.d + "-new", recursive=True)


if __name__ == "__main__":
    unittest.main()
