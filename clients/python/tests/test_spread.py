import gc
import io
import random
import socket
import threading
import time
import unittest
import warnings
from unittest import mock

import rig

import tiercel
from tiercel import _calls, _http, _peers, _socket

WEIGHTS = random.Random(1).randbytes(6 << 20)


class Sink(io.BytesIO):
    """Calls a function before its first write."""

    def __init__(self, first):
        super().__init__()
        self.first = first

    def write(self, data):
        if not self.tell():
            self.first()
        return super().write(data)


class Spread(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = rig.Cluster()
        cls.addClassCleanup(cls.cluster.close)

    def setUp(self):
        self.patch("tiercel.upload.PART_BYTES", 256 << 10)
        self.patch("tiercel._reading.PIECE_BYTES", 128 << 10)
        self.sent = self.patch("tiercel._calls.exchange", wraps=_http.exchange)

    def patch(self, *args, **options):
        patcher = mock.patch(*args, **options)
        self.addCleanup(patcher.stop)
        return patcher.start()

    def probed(self, cluster):
        c, deadline = cluster.client(cluster.servers[1]), time.monotonic() + rig.PATIENCE_SECONDS
        self.addCleanup(c.close)
        while c._calls.discover(1 << 20) < 3:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)
        return c

    def used(self, method):
        return {call.args[1] for call in self.sent.call_args_list if call.args[2] == method}

    def test_a_file_is_written_and_read_through_several_nodes(self):
        c = self.probed(self.cluster)
        c.put("/models/a", WEIGHTS, meta={"a": "b"})
        self.assertTrue(c.get("/models/a") == WEIGHTS)
        self.assertTrue(c.get("/models/a", start=7, end=2_000_000) == WEIGHTS[7:2_000_000])
        self.assertEqual({"a": "b"}, c.stat("/models/a").meta)
        self.assertGreater(len(self.used("PUT")), 1)
        self.assertGreater(len(self.used("GET")), 1)
        self.assertEqual([0] * 4, [c._calls.peers._buffered, *(p.busy for p in c._calls.peers.all)])

    def test_a_client_in_a_reference_cycle_closes_its_connections(self):
        self.patch("tiercel._calls.exchange", _http.exchange)  # the mock would keep them alive
        gc.collect()
        gc.disable()
        self.addCleanup(gc.enable)
        cycle = [self.cluster.client(self.cluster.servers[0])]
        cycle.append(cycle)
        gc.collect(0)  # younger objects, such as the socket, are now finalized first
        cycle[0].exists("/f")
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            del cycle
            gc.collect()
        self.assertEqual([], [str(w.message) for w in caught])

    def test_the_switch_leaves_one_request_for_each_file(self):
        with self.cluster.client(self.cluster.servers[0], spread=False) as c:
            c.put("/models/b", WEIGHTS)
            c.get("/models/b")
        self.assertEqual({_calls.BASE + "/files/models/b"}, {call.args[3] for call in self.sent.call_args_list})

    def test_a_download_keeps_its_version(self):
        c = self.probed(self.cluster)
        self.patch("tiercel._reading.KEEP_ALIVE_SECONDS", 0)
        self.patch("tiercel._reading.KEEP_ALIVE_BYTES", 1000)
        for change in (lambda: c.put("/models/c", b"new"), lambda: c.delete("/models/c")):
            c.put("/models/c", WEIGHTS)
            sink = Sink(change)
            c.download("/models/c", sink)
            self.assertTrue(sink.getvalue() == WEIGHTS)

    def test_a_download_does_not_wait_for_the_answer_that_keeps_its_version(self):
        c, interrupted, read = self.probed(self.cluster), threading.Event(), _http.Answer.readinto
        c.put("/models/e", WEIGHTS)

        def stall(answer, buffer):
            if len(buffer) == 999:
                self.assertTrue(interrupted.wait(rig.PATIENCE_SECONDS))
            return read(answer, buffer)

        self.patch("tiercel._reading.KEEP_ALIVE_SECONDS", 0)
        self.patch("tiercel._reading.KEEP_ALIVE_BYTES", 999)
        self.patch("tiercel._http.Answer.readinto", stall)
        self.patch("tiercel._http.Answer.interrupt", lambda _: interrupted.set())
        self.assertTrue(c.get("/models/e") == WEIGHTS)
        self.assertTrue(interrupted.is_set())

    def test_a_download_survives_the_given_node(self):
        cluster = rig.Cluster()
        self.addCleanup(cluster.close)
        c, sink = self.probed(cluster), Sink(lambda: cluster.kill(1))
        c.put("/models/d", WEIGHTS)
        c.download("/models/d", sink)
        self.assertTrue(sink.getvalue() == WEIGHTS)
        self.assertTrue(c.exists("/models/d"))

    def test_an_address_of_another_cluster_gets_no_request(self):
        c = self.probed(self.cluster)
        for peer in c._calls.peers.all:
            peer.url = rig.shared().url
        c.put("/models/e", WEIGHTS[: 300 << 10])
        with rig.shared().client() as other:
            self.assertEqual((True, False), (c.exists("/models/e"), other.exists("/models/e")))

    def test_overload_causes_a_pause_although_there_are_other_nodes(self):
        c = self.probed(self.cluster)
        busy = _calls._Failed(tiercel.errors.error_of(503, {"code": "overloaded"}, "", 2.0), again=True)
        with mock.patch.object(c._calls, "_routed", return_value=busy) as attempts:
            with mock.patch("time.sleep", side_effect=KeyboardInterrupt) as sleep:
                self.assertRaises(KeyboardInterrupt, c.put, "/f", WEIGHTS[: 300 << 10])
        self.assertEqual(1, attempts.call_count)
        self.assertGreater(sleep.call_args.args[0], 2)

    def test_a_request_that_stands_still_probes_its_node_and_waits(self):
        c, patiently = self.probed(self.cluster), _socket.ProbingSocket.patiently

        def stalling(sock, transfer, buffer):
            stalls = [socket.timeout] * (3 if len(buffer) == 300 << 10 else 0)
            return patiently(sock, mock.Mock(wraps=transfer, side_effect=[*stalls, mock.DEFAULT]), buffer)

        self.patch("tiercel._socket.ProbingSocket.patiently", stalling)
        for ready, attempts in ((_http.is_ready, 1), (lambda *_: False, 1 + _peers.MAX_FAILURES)):
            self.sent.reset_mock()
            with mock.patch("tiercel._http.is_ready", ready):
                c.put("/g", WEIGHTS[: 300 << 10])
            self.assertEqual(attempts, sum(call.args[2] == "PUT" for call in self.sent.call_args_list))

    def test_listed_addresses_keep_the_scheme_and_avoid_loopback(self):
        listed = ["https://b:1", "http://b:1", "b:1", "https://127.0.0.2:1", "https://[::1]:1", "https://b/c", ""]
        self.assertEqual(listed[:1], [url for url in listed if _peers._may_use("https://a:1", url)])
