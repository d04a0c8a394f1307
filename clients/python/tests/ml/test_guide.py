"""The commands of docs/operations/serve-models.md, as written."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys

import rig

GUIDE = (pathlib.Path(__file__).parents[4] / "docs/operations/serve-models.md").read_text()


def test_the_guide_to_serving_models_works(tmp_path):
    script = "".join(
        code if language == "sh" else f"'{sys.executable}' <<'END'\n{code}END\n"
        for language, code in re.findall(r"```(sh|python)\n(.*?)```", GUIDE, re.S)
    )
    with contextlib.closing(rig.Node(plain="the guide begins with a node that has no flags")) as node:
        path = os.path.dirname(os.path.abspath(rig.BINARY)) + os.pathsep + os.environ["PATH"]
        out = subprocess.check_output(
            ["sh", "-exc", script.replace("127.0.0.1:8880", node.http)],
            cwd=tmp_path,
            env=dict(os.environ, PATH=path, TIERCEL_SERVER=node.url),
            text=True,
            timeout=3 * rig.PATIENCE_SECONDS,
        )
    assert '"hidden_size": 48' in out


def test_the_commands_for_a_secure_cluster_create_tokens():
    commands = re.findall(r"^    tiercel (.*)", GUIDE, re.M)
    assert commands
    with contextlib.closing(rig.Node()) as node:
        for command in commands:
            token = subprocess.check_output(
                [rig.BINARY, *command.split()],
                env={"TIERCEL_DATA_DIR": node.data},
                timeout=rig.PATIENCE_SECONDS,
            )
            assert token.startswith(b"tiercel_")
