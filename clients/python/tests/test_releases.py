import asyncio
import fcntl
import io
import os
import base64
import pathlib
import shutil
import tempfile
import threading
import time
import unittest
from unittest import mock

import rig
import tiercel
from tiercel import _download, _gather, _root, _tar
from tiercel._crc32c import Checksum

V1 = {"config": b"{}", "weights": b"one", "old/notes": b"x", "empty": b""}
V2 = {"config": b"{}", "weights": b"two", "old": b"now a file", "empty": b""}


class WithDirectory(unittest.TestCase):
    def setUp(self) -> None:
        self.c = rig.shared().client(patience=20)
        self.parent = f"/models/{self.id()}/"
        self.dir = self.parent + "llm/"

    def publish(self, name, files, **options) -> tiercel.Release:
        with self.c.release(self.dir, name, **options) as r:
            for path, data in files.items():
                self.c.put(r.path + path, data)
        return r.release

    def names(self):
        return [r.name for r in self.c.releases(self.dir)]


class Releases(WithDirectory):
    def test_releases_are_published_compared_activated_and_deleted(self) -> None:
        c, v1 = self.c, self.publish("v1", V1, if_current="", expect_files=4, keep=True)
        self.assertEqual((v1.directory, v1.files, v1.size_bytes, v1.current, v1.keep), (self.dir, 4, 6, True, True))
        self.publish("v2", V2, if_current="v1")
        self.assertEqual(self.names(), ["v2", "v1"])
        changes = {(change.path, change.change) for change in c.release_diff(self.dir, "v1")}
        self.assertEqual(changes, {("weights", "changed"), ("old/notes", "removed"), ("old", "added")})
        self.assertRaises(tiercel.PreconditionFailed, c.activate, self.dir, "v1", if_current="")
        self.assertTrue(c.activate(self.dir, "v1", if_current="v2").current)
        self.assertEqual(c.get(self.dir + "weights"), b"one")
        self.assertFalse(c.set_keep(self.dir, "v1", False).keep)
        c.delete_release(self.dir, "v2")
        c.delete_release(self.dir, "v2", missing_ok=True)
        self.assertRaises(tiercel.NotFound, c.delete_release, self.dir, "v2")
        c.publish(self.dir, "again")
        self.assertEqual(self.names(), ["again", "v1"])

    def test_a_branch_is_published_moved_promoted_and_deleted(self) -> None:
        c, v1 = self.c, self.publish("v1", V1)
        c.set_branch(self.dir, "dev")
        v2 = self.publish("v2", V2, branch="dev", message="größer", if_current="v1")
        self.assertEqual((v2.current, v2.branches, v2.parent), (False, ("dev",), v1.id))
        self.assertEqual([c.get(self.dir + "weights", release=r) for r in (None, v2.id)], [b"one", b"two"])
        self.assertRaises(tiercel.PreconditionFailed, c.set_branch, self.dir, "dev", "v1")
        self.assertEqual(c.activate(self.dir, "dev").id, v2.id)
        self.assertEqual(c.set_branch(self.dir, "dev", "v1", if_current="v2").id, v1.id)
        c.delete_branch(self.dir, "dev")
        self.assertRaises(tiercel.NotFound, c.delete_branch, self.dir, "dev")

    def test_only_the_expected_content_is_published(self) -> None:
        with tempfile.TemporaryDirectory() as local:
            pathlib.Path(local, "a").write_bytes(b"good")
            digest = tiercel.release_digest(local)
        self.assertRaises(tiercel.PreconditionFailed, self.publish, "v1", {"a": b"evil"}, expect_digest=digest)
        self.assertEqual(self.publish("v1", {"a": b"good"}, expect_digest=digest).digest, digest)

    def test_a_publish_waits_while_the_server_hashes(self) -> None:
        self.c.put(self.dir + "a", b"xy")
        send, early, progress = self.c._calls.json, [{"hashed_bytes": 1, "total_bytes": 2}], mock.Mock()
        with mock.patch.object(self.c._calls, "json", lambda *args: early.pop() if early else send(*args)):
            self.assertEqual(self.c.publish(self.dir, "v1", progress=progress).files, 1)
        progress.assert_called_once_with(1, 2)

    def test_an_exception_discards_the_staged_files(self) -> None:
        with self.assertRaises(KeyboardInterrupt), self.c.release(self.dir, "v1") as r:
            self.c.put(r.path + "half", b"x")
            raise KeyboardInterrupt
        self.assertEqual(list(self.c.list(self.parent)), [])
        self.assertEqual(list(self.c.list(r.path)), [])
        self.assertEqual(self.names(), [])

    def test_name_and_condition_are_checked_before_the_block(self) -> None:
        self.publish("epoch=3", V1)
        for error, directory, name, current in (
            (tiercel.InvalidArgument, self.dir, "a b", None),
            (tiercel.InvalidArgument, self.dir, "", None),
            (tiercel.Conflict, self.dir, "epoch=3", None),
            (tiercel.Conflict, self.dir + "inner", "epoch=3", None),
            (tiercel.PreconditionFailed, self.dir, "v2", ""),
        ):
            with self.assertRaises(error), self.c.release(directory, name, if_current=current):
                self.fail(f"the block of {name!r} has run")

    def test_staged_files_outlive_a_rejection(self) -> None:
        with self.assertRaisesRegex(tiercel.Conflict, "tiercel release publish") as e:
            with self.c.release(self.dir, "v1") as r:
                self.c.put(r.path + "weights", b"mine")
                self.publish("v1", V1)
        self.assertEqual(self.c.publish(self.dir, "v2", source=e.exception.details["staging"]).files, 1)

    def test_staged_files_outlive_an_outage(self) -> None:
        with mock.patch.object(self.c, "publish", side_effect=tiercel.Unavailable("down")):
            with self.assertRaises(tiercel.Unavailable), self.c.release(self.dir, "v1") as r:
                self.c.put(r.path + "weights", b"one")
        self.assertEqual(self.c.publish(self.dir, "v1", source=r.path).files, 1)

    def test_every_read_takes_a_release(self) -> None:
        c, path, copy = self.c, self.dir + "weights", io.BytesIO()
        v1 = self.publish("v1", V1)
        with c.open(path, release="latest") as file:
            self.publish("v2", V2)
            self.assertEqual(file.read(), b"one")
        self.assertEqual(c.get(path, release="v1", start=1), b"ne")
        self.assertEqual(c.download(path, copy, release="v1").release_id, v1.id)
        self.assertEqual(copy.getvalue(), b"one")
        self.assertEqual([c.exists(self.dir + "old/notes", release=r) for r in ("v1", "latest")], [True, False])
        self.assertEqual(c.list_folder(self.dir, release="v1")[1], [self.dir + "old/"])
        c.copy(path, self.parent + "copy", release="v1")
        self.assertEqual(c.get(self.parent + "copy"), b"one")

    def test_read_many_stays_in_one_release_across_requests(self) -> None:
        self.publish("v1", V1)
        weights, none = self.dir + "weights", self.dir + "none"
        with mock.patch.object(_gather, "PATHS", 2):
            files = self.c.read_many([none, weights] * 3, release="latest", missing_ok=True)
            self.assertEqual([next(files), next(files)], [(none, None), (weights, b"one")])
            self.publish("v2", V2)
            self.assertEqual([next(files), next(files)], [(none, None), (weights, b"one")])
            self.c.delete_release(self.dir, "v1")
            with self.assertRaises(tiercel.NotFound):
                next(files)
        self.assertEqual(list(self.c.read_many([weights], release="v2", start=1)), [(weights, b"wo")])

    def test_read_many_believes_only_what_an_id_confirms(self) -> None:
        v1 = self.publish("v1", V1)

        def read(name):
            return list(self.c.read_many([self.dir + name], release=v1.id, missing_ok=True))[0][1]

        self.assertEqual([read("weights"), read("empty"), read("none")], [b"one", b"", None])
        for name, entry, error in (
            ("weights", b"two", tiercel.Corrupt),
            ("none", b"", tiercel.Corrupt),
            ("weights", tiercel.NotFound("no file"), tiercel.Corrupt),
            ("none", _tar._error("not_found", {"TIERCEL.reason": "no_release"}), tiercel.NotFound),
        ):
            with mock.patch.object(_gather, "entries", return_value=iter([entry])), self.assertRaises(error):
                read(name)

    def test_a_lease_is_renewed_and_ended(self) -> None:
        self.publish("v1", V1)
        renewed, send = threading.Semaphore(0), self.c._calls.json

        def spy(method, route, body=None, **options):
            answer = send(method, route, body, **options)
            if "lease" in (body or {}):
                renewed.release()
            return answer

        # The client is told that it has less time than it has, so the test neither waits nor depends on the clock.
        with mock.patch.object(self.c._calls, "json", lambda *a, **k: {**spy(*a, **k), "seconds": 0.1}):
            with self.c.lease(self.dir) as held:
                self.c.delete_release(self.dir, "v1")
                for _ in range(3):
                    self.assertTrue(renewed.acquire(timeout=rig.PATIENCE_SECONDS))
                self.assertEqual(self.c.get(self.dir + "weights", release=held.id), b"one")
        deadline = time.monotonic() + rig.PATIENCE_SECONDS
        while self.c.exists(self.dir + "weights", release=held.id):
            self.assertLess(time.monotonic(), deadline)

    def test_keep_releases_leaves_the_rest_of_the_rule(self) -> None:
        self.c._calls.json("PUT", "/lifecycle", {"prefix": self.dir, "abort_uploads_after_seconds": 86400})
        self.c.keep_releases(self.dir.rstrip("/"), 3)
        (rule,) = self.c._calls.json("GET", "/lifecycle", query={"prefix": self.parent})["rules"]
        self.assertEqual((rule["keep_releases"], rule["abort_uploads_after_seconds"]), (3, 86400))

    def test_a_directory_is_moved(self) -> None:
        self.c.put(self.dir + "a/b", b"x")
        self.c.move(self.dir, self.parent + "new/")
        self.assertEqual([f.path for f in self.c.list(self.parent)], [self.parent + "new/a/b"])

    def test_asyncio(self) -> None:
        async def run():
            async with tiercel.AsyncClient(rig.shared().url, **rig.shared().options()) as c:
                async with c.release(self.dir, "v1") as r:
                    await c.put(r.path + "weights", b"one")
                with self.assertRaises(KeyError):
                    async with c.release(self.dir, "v2") as r:
                        await c.put(r.path + "weights", b"two")
                        raise KeyError
                async with c.lease(self.dir) as held:
                    return held.name, [f.path async for f in c.list(self.dir, release=held.id)], r.path

        name, files, staging = asyncio.run(run())
        self.assertEqual((name, files, list(self.c.list(staging))), ("v1", [self.dir + "weights"], []))


class Downloads(WithDirectory):
    def setUp(self) -> None:
        super().setUp()
        place = tempfile.TemporaryDirectory()
        self.addCleanup(place.cleanup)
        self.local = pathlib.Path(place.name) / "llm"
        self.publish("v1", V1)

    def files(self):
        found = {p.relative_to(self.local).as_posix(): p for p in self.local.rglob("*") if p.is_file()}
        return {name: p.read_bytes() for name, p in found.items() if not name.startswith(".tiercel/")}

    def download(self, release="latest", before=lambda name: None):
        """Returns the names of the files that were transferred. `before` runs before each."""
        names, to_file = [], _download.to_file

        def spy(calls, path, *rest):
            before(path[len(self.dir) :])
            names.append(path[len(self.dir) :])
            return to_file(calls, path, *rest)

        with mock.patch.object(_download, "to_file", spy):
            self.c.download_release(self.dir, self.local, release, threads=1)
        return sorted(names)

    def test_only_files_that_differ_are_transferred(self) -> None:
        self.assertEqual((self.download(), self.files()), (sorted(V1), V1))
        self.assertEqual(self.download(), [])
        self.publish("v2", V2)
        self.assertEqual((self.download(), self.files()), (["old", "weights"], V2))
        (self.local / "config").write_bytes(b"[]")
        self.assertEqual((self.download("v1"), self.files()), (["config", "old/notes", "weights"], V1))

    def test_a_file_with_the_same_size_and_checksum_is_transferred(self) -> None:
        for name in ("a", "b"):
            checksum = Checksum()
            checksum.update(name.encode())
            chunk = name.encode() + base64.b64decode(checksum.text())[::-1]
            with self.c.release(self.dir, name) as r:
                self.c.put(r.path + "chunk", chunk)
            self.assertEqual((self.download(), self.files()), (["chunk"], {"chunk": chunk}))
        (self.local / "chunk").write_bytes(self.c.get(self.dir + "chunk", release="a"))
        os.utime(self.local / "chunk", (1, 1))
        self.assertEqual((self.download(), self.files()), (["chunk"], {"chunk": chunk}))
        self.assertEqual([change.change for change in self.c.release_diff(self.dir, "a")], ["changed"])
        with self.assertRaises(tiercel.Conflict), self.c.release(self.dir, "a", exist_ok=True) as r:
            self.c.put(r.path + "chunk", chunk)

    def test_a_download_outlives_a_publish_and_a_deletion(self) -> None:
        def replace(name):
            self.publish("v2", V2, exist_ok=True)
            self.c.delete_release(self.dir, "v1", missing_ok=True)

        self.download(before=replace)
        self.assertEqual(self.files(), V1)

    def test_a_failed_download_changes_nothing_and_is_resumed(self) -> None:
        self.download()
        self.publish("v2", V2)
        with self.assertRaises(ZeroDivisionError):
            self.download(before=lambda name: name == "weights" and 1 / 0)
        self.assertEqual(self.files(), V1)
        self.assertEqual((self.download(), self.files()), (["weights"], V2))

    def test_a_crash_between_two_renames_leaves_no_mix(self) -> None:
        self.download()
        self.publish("v2", V2)
        replace = os.replace

        def crash(part, to, **at):
            return 1 / 0 if to == "weights" else replace(part, to, **at)

        with mock.patch.object(os, "replace", crash), self.assertRaises(ZeroDivisionError):
            self.download()
        self.assertEqual(self.files(), {name: V2[name] for name in ("config", "empty", "old")})
        self.download("v1")
        self.assertEqual(self.files(), V1)

    def test_names_that_would_be_one_file_change_nothing(self) -> None:
        self.publish("v2", {"README": b"1", "readme": b"2"})
        self.assertEqual(self.download(), ["README", "readme"])
        self.download("v1")
        (self.local / ".TIERCEL").symlink_to(".tiercel")  # as a file system that ignores case shows it
        self.assertRaisesRegex(tiercel.Conflict, "would be one file", self.download)
        self.assertEqual((self.local / "config").read_bytes(), V1["config"])

    def test_the_release_of_a_parent_directory_is_not_downloaded(self) -> None:
        self.assertRaisesRegex(tiercel.NotFound, "did you mean", self.c.download_release, self.dir + "old", self.local)

    def test_a_download_holds_the_lock_of_the_cli(self) -> None:
        self.local.mkdir()
        directory = os.open(self.local, os.O_RDONLY)
        self.addCleanup(os.close, directory)

        def lock():
            fcntl.flock(directory, fcntl.LOCK_EX | fcntl.LOCK_NB)

        self.download(before=lambda name: self.assertRaises(BlockingIOError, lock))
        lock()

    def test_damaged_content_is_rejected(self) -> None:
        with mock.patch.object(_download.Checksum, "update"), self.assertRaises(tiercel.Corrupt):
            self.download()
        self.assertEqual(self.files(), {})

    def test_other_files_are_never_removed_or_mixed_in(self) -> None:
        self.local.mkdir()
        (self.local / "mine").write_bytes(b"x")
        self.assertRaisesRegex(tiercel.Conflict, "such as mine", self.download)
        os.rename(self.local / "mine", self.local / ".hidden")
        self.download()
        self.assertEqual(self.files(), {**V1, ".hidden": b"x"})

    def test_a_symbolic_link_in_the_bookkeeping_is_not_followed(self) -> None:
        outside = self.local.parent / "outside"
        outside.mkdir()
        for name, to in {"": "", "lock": "f", "parts": "", "files.new": "f"}.items():
            link = self.local / ".tiercel" / name
            link.parent.mkdir(exist_ok=True)
            link.symlink_to(outside / to)
            self.assertRaisesRegex(tiercel.Conflict, "symbolic link", self.download)
            self.assertEqual(list(outside.iterdir()), [])
            link.unlink()

    def test_a_symbolic_link_that_appears_after_each_check_is_not_followed(self) -> None:
        outside = self.local.parent / "outside"
        outside.mkdir()
        for name, to in {".tiercel/files.new": "f", "old": ""}.items():
            link = self.local / name
            shutil.rmtree(self.local, ignore_errors=True)
            with mock.patch.object(_root, "_reject_link"), self.assertRaises(OSError):
                self.download(before=lambda _: link.is_symlink() or link.symlink_to(outside / to))
            self.assertEqual(list(outside.iterdir()), [])

    def test_a_system_without_dir_fd_checks_each_path(self) -> None:
        with mock.patch.object(_root, "HAS_DIR_FD", False):
            self.test_a_symbolic_link_in_the_bookkeeping_is_not_followed()
            shutil.rmtree(self.local)
            self.test_only_files_that_differ_are_transferred()

    def test_a_hidden_symbolic_link_is_not_followed(self) -> None:
        outside = self.local.parent / "outside"
        outside.mkdir()
        self.local.mkdir()
        (self.local / ".cache").symlink_to(outside)
        self.publish("v2", {".cache/planted": b"x"})
        self.assertRaisesRegex(tiercel.Conflict, "such as .cache", self.download)
        self.assertEqual(list(outside.iterdir()), [])


if __name__ == "__main__":
    unittest.main()
