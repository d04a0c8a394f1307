import importlib.util
import os
import re
import subprocess
import sys
import tempfile
import unittest

import rig

HERE = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
# fsspec finds the client by itself once it is installed, which test_arrays.py tries.
NOT_INSTALLED = "import fsspec; fsspec.register_implementation('tiercel', 'tiercel.fs.TiercelFileSystem')\n"


class Readme(unittest.TestCase):
    def test_the_examples_run(self) -> None:
        for module in ("numpy", "pandas", "fsspec"):
            if not importlib.util.find_spec(module):
                self.skipTest("needs " + module)
        with open(os.path.join(HERE, "README.md"), encoding="utf-8") as f:
            examples = re.findall(r"```python\n(.*?)```", f.read(), re.DOTALL)
        if not importlib.util.find_spec("torch"):
            examples = [re.sub(r".*ArrayDataset.*", "", text) for text in examples if "FileDataset" not in text]
        with tempfile.TemporaryDirectory() as place:
            run = subprocess.run(
                [sys.executable, "-W", "ignore", "-c", NOT_INSTALLED + "\n".join(examples)],
                cwd=place,
                text=True,
                capture_output=True,
                env={**os.environ, "PYTHONPATH": HERE, **rig.shared().env()},
            )
        self.assertEqual(run.returncode, 0, run.stderr)
        self.assertIn("(precondition_failed, request ", run.stdout)


if __name__ == "__main__":
    unittest.main()
