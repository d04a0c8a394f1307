"""Tiny models whose files all hold a step, and loads by name that return the steps that they got.

As a script, this records their requests for the Go tests, in the current directory. --without-peft hides that library,
whose presence changes the requests of transformers:

    cd httpapi/hub/load/testdata
    HF_ENDPOINT=$TIERCEL_SERVER/hub HF_HOME=$(mktemp -d) python hub_loads.py [--without-peft]
"""

import contextlib
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import uuid
from importlib.util import find_spec
from unittest import mock

if "--without-peft" in sys.argv:
    sys.modules["peft"] = None

import diffusers
import httpx
import huggingface_hub as hf
import requests
import sentence_transformers as st
import tokenizers
import torch
import transformers as t

if WITH_PEFT := find_spec("peft"):
    import peft

SIZES = dict(vocab_size=8, hidden_size=4, intermediate_size=4, num_hidden_layers=1, num_attention_heads=1)


def filled(module, step):
    for parameter in module.parameters():
        torch.nn.init.constant_(parameter, step)
    return module


def weights(module, part=""):
    return {value for name, p in module.named_parameters() if part in name for value in p.unique().tolist()}


def new_tokenizer(step):
    words = tokenizers.Tokenizer(tokenizers.models.BPE({"_": 0, "a": step, "b": 3 - step}, []))
    return t.PreTrainedTokenizerFast(
        tokenizer_object=words, pad_token="_", model_max_length=step, chat_template=str(step)
    )


def new_llm(step):
    return filled(t.LlamaForCausalLM(t.LlamaConfig(**SIZES, step=step)), step)


def save_llm(root, step, **options):
    model = new_llm(step)
    model.generation_config.min_new_tokens = step
    model.save_pretrained(root, **options)
    new_tokenizer(step).save_pretrained(root)


def save_sharded(root, step):
    save_llm(root, step, max_shard_size=500)


def save_old(root, step):
    """Older repositories have no generation_config.json, and do not name the class of their tokenizer."""
    save_llm(root, step)
    pathlib.Path(root, "generation_config.json").unlink()
    config = pathlib.Path(root, "tokenizer_config.json")
    config.write_text(config.read_text().replace("tokenizer_class", "unused"))


def save_bert(root, step):
    filled(t.BertForSequenceClassification(t.BertConfig(**SIZES, step=step)), step).save_pretrained(root)
    new_tokenizer(step).save_pretrained(root)


def save_embedder(root, step):
    save_bert(root + ".bert", step)
    modules = [
        st.models.Transformer(root + ".bert", max_seq_length=step),
        st.models.Pooling(4, ["mean", "max"][step - 1]),
        filled(st.models.Dense(4, step), step),
        st.models.Normalize(),
    ]
    st.SentenceTransformer(modules=modules, prompts={"query": str(step)}).save(root, create_model_card=False)


def save_vision(root, step):
    config = t.CLIPConfig(text_config=SIZES, vision_config={**SIZES, "patch_size": 2, "image_size": 2}, step=step)
    filled(t.CLIPModel(config), step).save_pretrained(root)
    t.CLIPProcessor(t.CLIPImageProcessor(crop_size=step), new_tokenizer(step)).save_pretrained(root)


def save_adapter(root, step):
    new_llm(1).save_pretrained(root + ".base")
    base = t.AutoModelForCausalLM.from_pretrained(root + ".base")
    config = peft.LoraConfig(lora_alpha=step, task_type="CAUSAL_LM")
    filled(peft.get_peft_model(base, config), step).save_pretrained(root)


def save_diffusion(root, step):
    blocks = dict(down_block_types=["DownBlock2D"], up_block_types=["UpBlock2D"], block_out_channels=[8])
    unet = filled(diffusers.UNet2DModel(sample_size=step, norm_num_groups=1, layers_per_block=1, **blocks), step)
    diffusers.DDPMPipeline(unet, diffusers.DDPMScheduler(step)).save_pretrained(root, max_shard_size="20KB")


def of_model(m):
    generation = m.can_generate() and m.generation_config.min_new_tokens
    return weights(m) | {m.config.step, generation or m.config.step}


def of_tokenizer(k):
    return {k.convert_tokens_to_ids("a"), k.model_max_length, int(k.chat_template)}


def of_pipeline(p):
    return of_model(p.model) | of_tokenizer(p.tokenizer)


def of_images(p):
    return {p.crop_size["height"]}


def of_processor(p):
    return of_images(p.image_processor) | of_tokenizer(p.tokenizer)


def of_embedder(e):
    own = {1 + e[1].pooling_mode_max_tokens, e[2].out_features, e.max_seq_length, int(e.prompts["query"])}
    return own | weights(e) | of_model(e[0].auto_model) | of_tokenizer(e.tokenizer)


def of_adapter(m):
    return weights(m, "lora") | {m.peft_config["default"].lora_alpha}


def of_unet(u):
    return weights(u) | {u.config.sample_size}


def of_diffusion(p):
    return of_unet(p.unet) | {p.scheduler.config.num_train_timesteps}


def of_snapshot(root):
    fields = {"config.json": "step", "tokenizer_config.json": "model_max_length"}
    return {json.loads(pathlib.Path(root, name).read_text())[field] for name, field in fields.items()}


# For each load: what saves its repository, the call, and what reads the steps from the result.
LOADS = {
    "AutoConfig": (save_llm, t.AutoConfig.from_pretrained, lambda c: {c.step}),
    "GenerationConfig": (save_llm, t.GenerationConfig.from_pretrained, lambda c: {c.min_new_tokens}),
    "AutoModel": (save_llm, t.AutoModelForCausalLM.from_pretrained, of_model),
    "Model": (save_llm, t.LlamaForCausalLM.from_pretrained, of_model),
    "AutoTokenizer": (save_llm, t.AutoTokenizer.from_pretrained, of_tokenizer),
    "Tokenizer": (save_llm, t.PreTrainedTokenizerFast.from_pretrained, of_tokenizer),
    "pipeline": (save_llm, lambda r: t.pipeline("text-generation", r), of_pipeline),
    "snapshot_download": (save_llm, lambda r: hf.snapshot_download(r, max_workers=1), of_snapshot),
    "AutoModel-sharded": (save_sharded, t.AutoModelForCausalLM.from_pretrained, of_model),
    "pipeline-sharded": (save_sharded, lambda r: t.pipeline("text-generation", r), of_pipeline),
    "AutoTokenizer-old": (save_old, t.AutoTokenizer.from_pretrained, of_tokenizer),
    "pipeline-old": (save_old, lambda r: t.pipeline("text-generation", r), of_pipeline),
    "AutoModel-bert": (save_bert, t.AutoModel.from_pretrained, of_model),
    "AutoTokenizer-bert": (save_bert, t.AutoTokenizer.from_pretrained, of_tokenizer),
    "pipeline-bert": (save_bert, lambda r: t.pipeline("text-classification", r), of_pipeline),
    "CrossEncoder": (save_bert, st.CrossEncoder, of_pipeline),
    "SentenceTransformer-bert": (save_bert, st.SentenceTransformer, lambda e: weights(e) | of_tokenizer(e.tokenizer)),
    "SentenceTransformer": (save_embedder, st.SentenceTransformer, of_embedder),
    "AutoModel-embedder": (save_embedder, t.AutoModel.from_pretrained, of_model),
    "AutoProcessor": (save_vision, t.AutoProcessor.from_pretrained, of_processor),
    "Processor": (save_vision, t.CLIPProcessor.from_pretrained, of_processor),
    "AutoModel-vision": (save_vision, t.AutoModel.from_pretrained, of_model),
    "pipeline-vision": (
        save_vision,
        lambda r: t.pipeline("zero-shot-image-classification", r),
        lambda p: of_pipeline(p) | of_images(p.image_processor),
    ),
    "DiffusionPipeline": (save_diffusion, diffusers.DiffusionPipeline.from_pretrained, of_diffusion),
    "UNet": (save_diffusion, lambda r: diffusers.UNet2DModel.from_pretrained(r, subfolder="unet"), of_unet),
}
if WITH_PEFT:
    LOADS["PeftModel"] = (save_adapter, lambda r: peft.PeftModel.from_pretrained(new_llm(1), r), of_adapter)
    LOADS["AutoPeftModel"] = (save_adapter, peft.AutoPeftModelForCausalLM.from_pretrained, of_adapter)


@contextlib.contextmanager
def watching(before=lambda count: None):
    """Yields the requests for main of loads/*, with their responses. before gets the number of earlier ones."""
    seen = []

    def watched(send):
        def call(client, request, **options):
            url = str(request.url)
            if "/hub/" not in url or "/loads/" not in url or re.search("/[0-9a-f]{40}", url):
                return send(client, request, **options)
            before(len(seen))
            response = send(client, request, **options)
            seen.append((request, response))
            return response

        return call

    with mock.patch.object(httpx.Client, "send", watched(httpx.Client.send)):
        with mock.patch.object(requests.Session, "send", watched(requests.Session.send)):  # huggingface_hub 0.x
            yield seen


def record(root, out):
    fields = r"(?:[a-z-]*transformers|diffusers|file_type|using_pipeline)/[^;]+|session_id/|from_auto_class/True"
    for name, (save, load, _) in LOADS.items():
        repo = f"loads/{uuid.uuid4()}"
        save(f"{root}/{name}", 1)
        subprocess.run(["tiercel", "put", f"{root}/{name}/", f"/models/{repo}", "--release", "v1"], check=True)
        for cache in ("cold", "warm"):
            with watching() as seen:
                load(repo)
            print("#", save.__name__.removeprefix("save_"), name, cache, file=out)
            for request, response in seen:
                path = str(request.url).split(repo)[1].split("?")[0]
                path = path.replace("/main/", ":").removesuffix("/main")[1:] or "revision"
                print(response.status_code, path, *re.findall(fields, request.headers["user-agent"]), file=out)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        with open(f"transformers{t.__version__[0]}{'-peft' if WITH_PEFT else ''}.txt", "w") as traces:
            record(directory, traces)
