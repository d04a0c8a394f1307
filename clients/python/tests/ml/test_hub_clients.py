"""The hf command, @huggingface/hub and llama.cpp against /hub of a node with tokens."""

import os
import pathlib
import struct
import subprocess
import sys

import pytest
import rig
from test_hub import store  # noqa: F401

JAVASCRIPT = pathlib.Path(__file__).parents[4] / ".ci/hub"


def run(directory, token, *command, fails=False):
    """Returns the output of a program of this environment."""
    env = dict(os.environ, HF_HOME=str(directory / "home"), HF_HUB_DISABLE_UPDATE_CHECK="1")
    env.update(HF_TOKEN="hf_" + token.split("_", 1)[1], TIERCEL_TOKEN=token)
    env["PATH"] = os.path.dirname(sys.executable) + os.pathsep + env["PATH"]
    done = subprocess.run(command, cwd=directory, env=env, input=b"", capture_output=True, timeout=900)
    output = (done.stdout + done.stderr).decode(errors="replace")
    assert bool(done.returncode) == fails, output[-4000:]
    return output


def test_hf_cache_verify_finds_only_a_damaged_file(store, tmp_path):
    (tmp_path / "m").mkdir()
    for name, size in {"empty": 0, "small": 9, "in-parts": 40 << 20}.items():
        (tmp_path / "m" / name).write_bytes(os.urandom(size))
    run(tmp_path, store.tokens["writer"], rig.BINARY, "put", "m", "/models/acme/verified", "--release", "v1")
    hf = (tmp_path, store.tokens["reader"], "hf")
    run(*hf, "download", "acme/verified")
    run(*hf, "cache", "verify", "acme/verified", "--fail-on-missing-files")
    with next(tmp_path.glob("home/hub/*/snapshots/*/in-parts")).open("r+b") as file:
        file.write(b"damage")
    assert "in-parts" in run(*hf, "cache", "verify", "acme/verified", fails=True)


@pytest.mark.skipif(not (JAVASCRIPT / "node_modules").exists(), reason="make ml installs it, or reports why not")
@pytest.mark.parametrize("kind", ["model", "dataset"])
def test_the_javascript_client(store, tmp_path, kind):
    run(tmp_path, store.tokens["writer"], "node", JAVASCRIPT / "calls.mjs", kind)


def tiny_gguf():
    """Returns a Llama model with one layer, a token for each byte, and weights of zero."""

    def text(value):
        return struct.pack("<Q", len(value)) + value.encode()

    def typed(value):
        if isinstance(value, list):
            return struct.pack("<IIQ", 9, 8, len(value)) + b"".join(map(text, value))
        if isinstance(value, str):
            return struct.pack("<I", 8) + text(value)
        return struct.pack("<II", 4, value) if isinstance(value, int) else struct.pack("<If", 6, value)

    width, tokens = 32, ["<unk>", "<s>", "</s>"] + [f"<0x{i:02X}>" for i in range(256)]
    fields = {"general.architecture": "llama", "tokenizer.ggml.model": "llama", "tokenizer.ggml.tokens": tokens}
    fields |= {f"llama.{name}_length": width for name in ("context", "embedding", "feed_forward")}
    fields |= {"llama.block_count": 1, "llama.attention.head_count": 1, "llama.attention.layer_norm_rms_epsilon": 1e-5}
    rows = {"token_embd": len(tokens), "output_norm": 1, "blk.0.attn_norm": 1, "blk.0.ffn_norm": 1}
    rows |= {f"blk.0.{name}": width for name in "attn_q attn_k attn_v attn_output ffn_gate ffn_up ffn_down".split()}
    head, offset = b"GGUF" + struct.pack("<IQQ", 3, len(rows), len(fields)), 0
    head += b"".join(text(name) + typed(value) for name, value in fields.items())
    for name, count in rows.items():
        head += text(name + ".weight") + struct.pack("<IQQIQ", 2, width, count, 0, offset)
        offset += 4 * width * count
    return head + bytes(-len(head) % 32 + offset)


def test_llama_cpp_runs_one_quantization(store, tmp_path):
    commit = store.publish("/models/acme/gguf", "v1", {"m-F32.gguf": tiny_gguf(), "m-Q4_K_M.gguf": b"not requested"})
    command = "llama-completion -hf acme/gguf:F32 -p a -n 2 -t 1 -no-cnv".split()
    run(tmp_path, store.tokens["stranger"], *command, fails=True)
    run(tmp_path, store.tokens["reader"], *command)
    assert [file.read_bytes() for file in tmp_path.glob(f"home/hub/*/snapshots/{commit}/*")] == [tiny_gguf()]
