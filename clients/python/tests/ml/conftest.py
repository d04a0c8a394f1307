"""The Hugging Face libraries read their settings when they are imported, so these are set before any test module."""

import atexit
import os
import shutil
import tempfile

import rig

_home = tempfile.mkdtemp(prefix="tiercel-hf-")
atexit.register(shutil.rmtree, _home, ignore_errors=True)
os.environ.update(
    HF_ENDPOINT=f"https://127.0.0.1:{rig.free_port()}/hub",  # test_hub.py starts a node there
    HF_HOME=_home,
    HF_HUB_DISABLE_PROGRESS_BARS="1",
    HF_UPDATE_DOWNLOAD_COUNTS="0",
)
