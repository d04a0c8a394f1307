"""An error that the caller has handled must not keep the caller's variables alive; they may be a whole model."""

import gc
import unittest
import weakref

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
