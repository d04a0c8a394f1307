import asyncio
import os
import threading
import unittest

import rig
import tiercel


class Writers(unittest.TestCase):
    def setUp(self) -> None:
        self.c = rig.shared().client(patience=10)

    def test_refused_items_are_named_and_the_others_are_stored(self) -> None:
        with self.assertRaises(tiercel.WriteFailed) as caught, self.c.writer("/refused/") as w:
            for name in ("a", "../b", "c"):
                w.add(name, name.encode())
        self.assertEqual([(name, type(e)) for name, e in caught.exception.failed], [("../b", tiercel.InvalidArgument)])
        self.assertEqual((w.written, self.c.get("/refused/a"), self.c.get("/refused/c")), (2, b"a", b"c"))

    def test_the_last_version_of_a_path_wins(self) -> None:
        with self.c.writer("/last/") as w:
            for i in range(30):
                for j in range(100):
                    w.add(f"{i}-{j}", b"")
                w.add("/same" if i % 2 else "same", b"%d" % i)
        self.assertEqual(self.c.get("/last/same"), b"29")

    def test_flush_means_stored_and_a_slow_producer_need_not_ask(self) -> None:
        heard = threading.Event()
        with self.c.writer("/flush/", progress=lambda n: heard.set()) as w:
            w.add("a", b"1")
            self.assertTrue(heard.wait(20))
            w.add("b", b"2")
            w.flush()
            self.assertEqual((w.written, self.c.get("/flush/b")), (2, b"2"))

    def test_memory_is_bounded(self) -> None:
        most = 0
        with self.c.writer("/bounded/", max_inflight=1 << 20) as w:
            for i in range(300):
                w.add(str(i), bytes(50_000))
                most = max(most, w._inflight)
        self.assertLessEqual(most, 1 << 20)
        self.assertEqual(w.written, 300)

    def test_an_item_larger_than_a_batch_takes(self) -> None:
        with self.c.writer("/large/", max_inflight=1 << 20, tier=3) as w:
            w.add("middle", bytes(3 << 20))
            w.add("large", bytes(9 << 20))
        self.assertEqual(
            [(f.path, f.size_bytes, f.tier) for f in self.c.list("/large/")],
            [("/large/large", 9 << 20, 3), ("/large/middle", 3 << 20, 3)],
        )

    def test_a_writer_refuses_to_work_after_a_fork(self) -> None:
        with self.c.writer("/fork/") as w:
            child = os.fork()
            if child == 0:
                try:
                    w.add("a", b"")
                except RuntimeError:
                    os._exit(7)
                os._exit(0)
            self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), 7)

    def test_a_tier_for_each_item(self) -> None:
        with self.c.writer("/tiers/") as w:
            w.add("a", b"x", tier="rebuildable")
            w.add("b", b"", tier=3)
            w.add("c", b"")
            with self.assertRaises(tiercel.InvalidArgument):
                w.add("d", b"", tier="important?")
        self.assertEqual([f.tier == 3 for f in self.c.list("/tiers/")], [True, True, False])


class Async(unittest.TestCase):
    def test_the_same_names_are_awaited(self) -> None:
        async def story() -> None:
            async with tiercel.AsyncClient(rig.shared().url, **rig.shared().options(patience=10)) as c:
                await c.put("/async/one", b"1")
                async with c.writer("/async/many/", max_inflight=1 << 20) as w:
                    for i in range(2000):
                        await w.add(f"{i:04}", b"%d " % i * 300)
                self.assertEqual(w.written, 2000)
                contents = await asyncio.gather(*(c.get(f"/async/many/{i:04}") for i in range(50)))
                self.assertEqual(contents, [b"%d " % i * 300 for i in range(50)])
                self.assertEqual(len([f async for f in c.list("/async/")]), 2001)
                self.assertEqual([x async for x in c.read_many(["/async/one"])], [("/async/one", b"1")])
                async with await c.open("/async/stream", "wb") as f:
                    await f.write(b"abc")
                async with await c.open("/async/stream") as f:
                    self.assertEqual(await f.read(), b"abc")
                with self.assertRaises(tiercel.NotFound):
                    await c.get("/async/none")

        asyncio.run(story())


if __name__ == "__main__":
    unittest.main()
