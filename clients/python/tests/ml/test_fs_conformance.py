"""fsspec's conformance classes, with the current fsspec and with Debian's."""

import os
import shutil
import subprocess
import sys
import uuid

import pytest
from fsspec.tests import abstract

import rig
from test_filesystem import Moving, Reading, Releases, Writing  # noqa: F401 (pytest collects them)


class Fixtures(abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self):
        return rig.shared().filesystem()

    @pytest.fixture
    def fs_path(self):
        return "/conformance/" + uuid.uuid4().hex

    @pytest.fixture
    def supports_empty_directories(self):
        return False


class TestCopy(abstract.AbstractCopyTests, Fixtures):
    pass


class TestGet(abstract.AbstractGetTests, Fixtures):
    pass


class TestPut(abstract.AbstractPutTests, Fixtures):
    pass


class TestOpen(abstract.AbstractOpenTests, Fixtures):
    pass


class TestPipe(abstract.AbstractPipeTests, Fixtures):
    pass


def test_debians_fsspec_conforms(tmp_path):
    """Debian's version is older than the conformance classes, so it gets those of the current one."""
    code = "import fsspec; print(fsspec.__path__[0])"
    found = subprocess.run(["/usr/bin/python3", "-I", "-c", code], capture_output=True, text=True)
    if found.returncode:
        report = pytest.fail if os.environ.get("CI") == "true" else pytest.skip
        report("needs Debian's python3-fsspec")
    shutil.copytree(found.stdout.strip(), tmp_path / "fsspec")
    shutil.copytree(abstract.__path__[0], tmp_path / "fsspec/tests/abstract", dirs_exist_ok=True)
    classes = [f"{__file__}::{c.__name__}" for c in Fixtures.__subclasses__()]
    code = f"import fsspec, pytest; assert fsspec.__file__.startswith({str(tmp_path)!r}); exit(pytest.main())"
    run = subprocess.run(
        [sys.executable, "-c", code, "-q", "-p", "no:cacheprovider", *classes],
        env={**os.environ, "PYTHONPATH": os.pathsep.join([str(tmp_path), *sys.path])},
        capture_output=True,
        text=True,
    )
    assert run.returncode == 0, run.stdout[-5000:] + run.stderr
