"""Nodes are killed with -9 while they are written to and read from."""

import io
import os
import unittest

import rig
import tiercel


class OneNode(unittest.TestCase):
    def setUp(self) -> None:
        self.node = rig.Node()
        self.addCleanup(self.node.close)

    def restart(self) -> None:
        self.node.kill()
        self.node.start()

    def test_a_download_continues_where_the_connection_broke(self) -> None:
        data = os.urandom(48 << 20)
        c = self.node.client()
        c.put("/models/w.bin", data)
        test, pieces = self, []

        class Target(io.BytesIO):
            def write(self, piece) -> int:
                pieces.append(len(piece))
                if len(pieces) == 3:
                    test.restart()
                return super().write(piece)

        target = Target()
        info = c.download("/models/w.bin", target)
        self.assertEqual(info.size_bytes, len(data))
        self.assertTrue(target.getvalue() == data)
        self.assertEqual(sum(pieces), len(data), "nothing was read twice")

    def test_an_upload_is_sent_again(self) -> None:
        data = os.urandom(24 << 20)
        c = self.node.client()
        test, reads = self, []

        class Source(io.BytesIO):
            def read(self, size=-1) -> bytes:
                reads.append(size)
                if len(reads) == 10:
                    test.restart()
                return super().read(size)

        receipt = c.put("/models/w.bin", Source(data), if_none_match="*")
        self.assertEqual(receipt.size_bytes, len(data))
        self.assertTrue(c.get("/models/w.bin") == data)
        self.assertGreater(len(reads), 25)

    def test_a_writer_goes_on_after_a_restart(self) -> None:
        c = self.node.client()
        with c.writer("/vectors/", max_inflight=2 << 20) as w:
            for i in range(6000):
                w.add(str(i), b"%d " % i * 300)
                if i in (2000, 4000):
                    self.restart()
        self.assertEqual(w.written, 6000)
        for i, (_, content) in enumerate(c.read_many(f"/vectors/{i}" for i in range(6000))):
            self.assertEqual(content, b"%d " % i * 300)

    def test_a_writer_tells_what_was_not_acknowledged(self) -> None:
        c = self.node.client(patience=0.5)
        added = []
        with self.assertRaises(tiercel.WriteFailed) as caught, c.writer("/vectors/", max_inflight=1 << 20) as w:
            for i in range(6000):
                if i == 2000:
                    self.node.kill()
                added.append(str(i))
                w.add(str(i), b"%d " % i * 300)
        missing = {name for name, _ in caught.exception.failed}
        self.assertTrue(missing)
        added_and_accepted = added[:-1] if len(added) < 6000 else added  # the last add raised
        self.assertEqual(w.written + len(missing), len(added_and_accepted))
        self.node.start()
        for i in added_and_accepted:
            if i not in missing:
                self.assertTrue(c.exists("/vectors/" + i), i)


class ThreeNodes(unittest.TestCase):
    def test_work_goes_on_at_the_next_node(self) -> None:
        cluster = rig.Cluster()
        self.addCleanup(cluster.close)
        c = cluster.client(cluster.servers)
        with c.writer("/models/", max_inflight=1 << 20) as w:
            for i in range(3000):
                w.add(str(i), b"%d " % i * 300)
                if i == 1500:
                    cluster.kill(0)  # the master, and the node that is written to
        self.assertEqual(w.written, 3000)
        for i, (_, content) in enumerate(c.read_many(f"/models/{i}" for i in range(3000))):
            self.assertEqual(content, b"%d " % i * 300)
        self.assertEqual(c.put("/models/one", b"1", if_none_match="*").size_bytes, 1)
        c.set_tier("/models/one", 3)
        self.assertEqual(c.stat("/models/one").tier, 3)


if __name__ == "__main__":
    unittest.main()
