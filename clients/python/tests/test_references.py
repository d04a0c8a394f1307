"""An error that the caller has handled must not keep the caller's variables alive; they may be a whole model."""

import gc
import unittest
import weakref
from unittest import mock

import rig
import tiercel


class Model:
    pass


class HandledErrors(unittest.TestCase):
    def assert_frees_the_caller(self, request, error) -> None:
        def caller():
            model = Model()
            try:
                request()
            except error:
                return weakref.ref(model)
            self.fail(f"no {error.__name__}")

        gc.disable()
        self.addCleanup(gc.enable)
        self.assertIsNone(caller()())

    def test_a_refusal(self) -> None:
        c = rig.shared().client()
        self.assert_frees_the_caller(lambda: c.stat("/references/missing"), tiercel.NotFound)

    def test_the_last_retry(self) -> None:
        c = tiercel.Client(f"127.0.0.1:{rig.free_port()}", patience=0)
        with self.assertLogs("tiercel"):
            self.assert_frees_the_caller(lambda: c.stat("/references/missing"), tiercel.Unavailable)

    def test_a_retry_frees_what_the_failed_attempt_received(self) -> None:
        received = []

        def exchange(*_):
            if received:
                self.assertIsNone(received[0](), "a large get needs twice the memory")
                return mock.Mock(status=200, headers={})
            partial = Model()  # like IncompleteRead.partial
            received.append(weakref.ref(partial))
            raise ConnectionError(partial)

        with mock.patch("tiercel._calls.exchange", exchange):
            tiercel.Client("127.0.0.1:1,127.0.0.1:2")._calls.call("GET", "/files/a")
