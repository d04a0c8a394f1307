import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { act, card, check, click, dialog, fill, gone, open, page, row, see, signIn } from "./browser.js";
import { api, nodes, put, tokens } from "./cluster.js";

const tenant = "research";
const headers = { "X-Tenant-ID": tenant };
const post = async (path, body) => JSON.parse(await api("POST", path, JSON.stringify(body), headers));
const link = (name) => page.getByRole("link", { name, exact: true });
const code = () => page.getByRole("group", { name: "Code that loads this release" });

async function publish(directory, name, files, message) {
  for (const [path, content] of Object.entries(files)) await put(`${directory}/${path}`, content, headers);
  return (await post("/releases", { directory, name, message })).id;
}

function weights(dtype, ...shape) {
  const header = Buffer.from(JSON.stringify({ weight: { dtype, shape } }));
  return Buffer.concat([Buffer.from(BigUint64Array.of(BigInt(header.length)).buffer), header]);
}

const readme = `---
license: apache-2.0
base_model: mistralai/Base
language: [en, de]
---
# Acme LLM
![Logo](https://example.com/logo.png) Answers **support questions**. See the [paper](https://example.com/paper) and
the [scores](eval/scores.txt).

## Results
| Test | Score |
|---|---|
| MMLU | 64.1 |

> Not for medical advice.

> [!WARNING]
> It makes things up.

- [x] Pretraining
- [ ] Distillation

<p align="center"><img src="https://huggingface.co/acme/llm/resolve/main/img/logo.svg" alt="Mark" width="90"></p>

![Loss](./img/loss%20curve.png) ![Absent](img/absent.png) ![Foreign](https://huggingface.co/other/llm/resolve/main/img/logo.svg)
[Notes](eval/NOTES.MD), [all results](eval)

\`\`\`python
if a <b and c: answer("How do I reset my password?")
\`\`\`
`;

// They would run a script and contact another host, if they could.
const svg = (content) => `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 9 3">${content}</svg>`;
const logo = svg('<script>top.hacked=1</script><rect width="9" height="3" fill="teal"/>');
const drawing = svg('<image href="https://evil.example/a"/><rect width="9" height="3" fill="teal"/>');

async function picture() {
  const url = await page.evaluate(() => {
    const canvas = document.createElement("canvas");
    canvas.getContext("2d").strokeRect(5, 5, 290, 140);
    return canvas.toDataURL();
  });
  return Buffer.from(url.split(",")[1], "base64");
}

let first;

test("the models page explains how to begin, and then lists and searches", async () => {
  await open("models", { tenant });
  await see("There are no models yet");
  await check("models-empty");
  first = await publish("/models/acme/llm", "v1", {
    "config.json": '{"model_type": "llama", "architectures": ["LlamaForCausalLM"]}',
    "model.safetensors": weights("F32", 1000, 125_000),
    "eval/scores.txt": "old",
  });
  const files = {
    "README.md": readme,
    "model.safetensors": weights("BF16", 7240, 1e6),
    "eval/scores.txt": "new",
    "eval/NOTES.MD": "![Again](../img/logo.svg)",
    "img/logo.svg": logo,
    "img/loss curve.png": await picture(),
  };
  await publish("/models/acme/llm", "v2", files, "Train on the tickets of March");
  await publish("/models/other/secret", "v1", { "README.md": "---\na: [\n---\nStill shown" });
  await publish("/datasets/acme/words", "v1", {
    "README.md": "Words",
    "dataset_infos.json": "{}",
    "data/test.jsonl": '{"word":"merlin"}',
    "data/train.csv": "word,length\nkestrel,7",
  });
  await open("models", { tenant });
  assert.match(await row("acme/llm").innerText(), /text-generation\s+7.24B\s+BF16/);
  await check("models");
  await fill({ "Name contains": "SECR" });
  await click("Search");
  await gone(row("acme/llm"));
  await link("other/secret").click();
  await see("README.md: the metadata is not valid");
  await see("Still shown");
  await open("models", { tenant });
  await fill({ Show: ["datasets"] });
  await link("acme/words").click();
  await see('load_dataset("acme/words"');
});

test("a release gets its container image on request, and the page shows its pinned reference", async () => {
  await open("models", { tenant, repo: "acme/llm" });
  await click("Get the reference of the container image");
  await see("/models/acme/llm@sha256:");
  await check("model-image");
  await open("models", { tenant, kind: "datasets", repo: "acme/words" });
});

test("a dataset shows the rows of its training file, and of another that is chosen", async () => {
  await see("7", row("kestrel", card("Rows")));
  assert.deepEqual(await card("Rows").locator("option").allTextContents(), ["data/test.jsonl", "data/train.csv"]);
  await check("dataset");
  await card("Rows").getByRole("combobox").selectOption("data/test.jsonl");
  await row("merlin", card("Rows")).waitFor();
});

test("a card shows its own images, tasks and alerts, and its links open files", async () => {
  const widthOf = (name) => page.getByRole("img", { name }).evaluate((image) => image.decode().then(() => image.width));
  await open("models", { tenant, repo: "acme/llm" });
  assert.deepEqual([await widthOf("Mark"), await widthOf("Loss")], [90, 300]);
  await see("there is no such file");
  assert.deepEqual(await page.locator(".markdown .tag").allInnerTexts(), [
    "Image: Logo (Only files of this release are shown.)",
    "Image: Absent (There is no such file.)",
    "Image: Foreign (Only files of this release are shown.)",
  ]);
  assert.equal(await page.evaluate(() => window.hacked), undefined);
  const boxes = await page.getByRole("checkbox").evaluateAll((all) => all.map((box) => box.checked));
  assert.deepEqual(boxes, [true, false]);
  assert.match(await page.locator(".alert.warning").innerText(), /^Warning\s+It makes things up.$/);
  await link("Notes").click();
  assert.ok(await widthOf("Again"));
  await link("Back to the card").click();
  await link("all results").click();
  await link("scores.txt").click();
  await see(/^new$/, card("eval/scores.txt"));
  await check("model-file");
  await link("v1").click();
  await see(/^old$/, card("eval/scores.txt"));
  await open("models", { tenant, repo: "acme/llm", file: "absent" });
  await see("no such file");
});

test("a card keeps its emphasis, and finds alerts in any case and images by any path", async () => {
  const parts = [
    "> [!Caution]\n> Hot",
    "> [!tip]\n>\n> Cool",
    '<b title="red">ours</b> <strong class=x>best</strong> plain <s>0.8</s> <u>second</u> [mail](mailto:a@b.c)',
    "<details open><summary>More</summary>Unfolded</details><center>Middle</center>",
    "![Root](/a.png) ![Percent](50%.png) ![Text](README.md)",
  ];
  const png = await picture();
  await publish("/models/notes/rich", "v1", {
    "bench/README.md": parts.join("\n\n"),
    "a.png": png,
    "bench/50%.png": png,
  });
  await open("models", { tenant, repo: "notes/rich", file: "bench/README.md" });
  await see("Image: Text (it is not a PNG");
  const texts = (selector) => page.locator(`.markdown :is(${selector})`).allInnerTexts();
  assert.match((await texts(".alert")).join(), /^Caution\s+Hot,Tip\s+Cool$/);
  assert.deepEqual(await texts("b, strong, s, u, a[href^=mailto], center"), [
    "ours",
    "best",
    "0.8",
    "second",
    "mail",
    "Middle",
  ]);
  assert.deepEqual(await texts("[title], .x"), []);
  await see("Unfolded", page.locator("details[open]"));
  for (const name of ["Root", "Percent"]) await page.getByRole("img", { name }).evaluate((image) => image.decode());
});

test("footnotes and anchors scroll within a card, and change neither the address nor the page's ids", async () => {
  const parts = [
    "[jump](#results) [again](#results-1) [umlaut](#größe--zeit) [named](#app) [nowhere](#absent) Claim[^ä]",
    "## Results",
    "> ## Results",
    "## Größe & `Zeit`",
    '<details><summary>More</summary><a name="app">Folded</a></details>',
    "[^ä]: Source",
  ];
  await publish("/models/notes/long", "v1", { "README.md": parts.join(`\n\n${"text\n\n".repeat(40)}`) });
  await open("models", { tenant, repo: "notes/long" });
  const url = page.url();
  for (const [name, target] of [
    ["jump", ".markdown > h3:text-is('Results')"],
    ["again", ".markdown blockquote h3"],
    ["umlaut", ".markdown h3:has(code)"],
    ["named", ".markdown details[open] span"],
    ["1", ".markdown li:has-text('Source')"],
    ["↩", ".markdown sup a"],
  ]) {
    await link(name).click();
    const place = (e) => [
      e === document.activeElement,
      Math.abs(e.getBoundingClientRect().top * 2 - innerHeight) <= innerHeight + 2,
    ];
    assert.deepEqual(await page.locator(target).evaluate(place), [true, true], name);
    assert.equal(page.url(), url);
  }
  assert.equal(await link("nowhere").count(), 0);
  assert.equal(await page.locator(`.markdown :is([id], [name], a:not([href="${new URL(url).hash}"]))`).count(), 0);
  await check("model-footnotes");
});

test("a model shows the card, the files and the code of the chosen release", async () => {
  await open("models", { tenant, repo: "acme/llm" });
  await see("64.1", row("MMLU"));
  await see("if a <b and c");
  await see("Train on the tickets of March");
  assert.doesNotMatch(await card("Model card").innerText(), /license/);
  await check("model");
  const wide = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 800 });
  await check("model-narrow");
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390);
  await page.setViewportSize(wide);

  await link("v1").click();
  await see("125M");
  await see("This release has no README.md");
  await page.context().grantPermissions(["clipboard-read"]);
  await click("Copy", code());
  assert.deepEqual((await page.evaluate(() => navigator.clipboard.readText())).trim().split("\n"), [
    "from transformers import AutoModelForCausalLM",
    `model = AutoModelForCausalLM.from_pretrained("acme/llm", revision="${first}")`,
  ]);
  await link("eval/").click();
  const [download] = await Promise.all([page.waitForEvent("download"), click("Download", row("scores.txt"))]);
  assert.equal(readFileSync(await download.path(), "utf8"), "old");
});

test("a hostile card or name runs nothing, loads nothing and cannot imitate the page", async () => {
  const payloads = [
    "---\ntags: ['<img src=x onerror=hacked=1>']\nlibrary_name: os; hacked\n---",
    "<script>hacked=1</script><img src=https://evil.example/a onerror=hacked=1 srcset='https://evil.example/b 2x'>",
    "[a](javascript:hacked=1) <a href=' jav&#x09;ascript:hacked=1'>b</a> [c](data:text/html,x) [d](//evil.example)",
    "[e](#/access) [f](/) <a href=https://example.com ping=https://evil.example target=_top>g</a>",
    "<svg onload=hacked=1><a xlink:href=javascript:hacked=1>h</a></svg>",
    "<iframe srcdoc='<script>hacked=1</script>'></iframe>",
    "<form action=/><input name=childNodes type=password><button>Sign in</button></form>",
    "<div id=app class=toast style=position:fixed data-x=1 aria-hidden=true>i</div><style>*{display:none}</style>",
    "<meta http-equiv=refresh content='0;url=https://evil.example'><link rel=prefetch href=https://evil.example>",
    "<video poster=https://evil.example/c></video><details open ontoggle=hacked=1>j</details>",
    "![k](data:image/svg+xml,x) ![l](../../other/secret/a.png) ![m](%2e%2e%2f%2e%2e%2fa.png) ![n](/healthz) ![o](%)",
    "The end",
    "<math><mtext><table><mglyph><style><!--</style><img title='--&gt;&lt;img src=x onerror=hacked=1&gt;'>",
  ];
  const repo = 'evil/");hacked($(x)`y`<b>#?%\u202e';
  await publish(`/models/${repo}`, "v1", { "README.md": payloads.join("\n\n") }, "<img src=x onerror=hacked=1>");
  // The content security policy must not hide a fault of the sanitizer.
  const browser = await page.context().newCDPSession(page);
  await browser.send("Page.enable");
  await browser.send("Page.setBypassCSP", { enabled: true });
  await page.reload();
  await open("models", { tenant, repo });
  await see("The end");
  const tags = await page.locator(".markdown *").evaluateAll((all) => all.map((e) => e.cloneNode().outerHTML));
  assert.deepEqual(
    tags.filter((tag) => !/^<(p|div|details open=""|span class="tag")>/.test(tag)),
    ['<a href="https://example.com" target="_blank" rel="noopener noreferrer"></a>'],
  );
  assert.match(
    await code().locator("pre").innerText(),
    /^from huggingface_hub import \w+\ndirectory = snapshot_download\("([\w/]|\\U[0-9a-f]{8})+", revision="\w{40}"\)$/,
  );
  assert.equal(await page.evaluate(() => window.hacked), undefined);
  await browser.send("Page.setBypassCSP", { enabled: false });
  await page.goto(nodes[0].url);

  const unclosed = Array.from({ length: 300 }, (_, i) => `<b x=${i}>`).join("");
  await publish("/models/evil/large", "v1", { "README.md": `<p>${unclosed}${"<p>x".repeat(300)}<p>The end` });
  await open("models", { tenant, repo: "evil/large" });
  await see("The end");
  // Each later paragraph gets three copies, not 300.
  assert.equal(await page.locator(".markdown *").count(), 302 + 300 + 3 * 301);
  await publish("/models/evil/large", "v2", { "README.md": "<div>".repeat(100_000) });
  await open("models", { tenant, repo: "evil/large" });
  await see("The card is too large");
});

test("the head of a branch is tagged and promoted, and then rolled back", async () => {
  const directory = "/models/acme/candidate";
  const served = (release) => api("GET", `/files${directory}/w?release=${release}`, undefined, headers);
  await publish(directory, "v1", { w: "deployed" });
  await post("/releases/tags", { directory, name: "v1", tag: "best" });
  await put("/models/next/w", "candidate", headers);
  await post("/releases", { directory, name: "v2", from: "/models/next/", branch: "dev" });
  await open("models", { tenant, repo: "acme/candidate", revision: "dev" });
  await see("branch dev");
  await click("Tag", card("Release v2"));
  await fill({ "Name of the tag": "best" });
  await click("Tag", dialog());
  await click("Move", dialog());
  await see("v2 has the tag best.");
  await act("Promote", "Promote");
  assert.deepEqual([await served("best"), await served("latest")], ["candidate", "candidate"]);
  await link("v1").click();
  await act("Roll back", "Roll back");
  assert.equal(await served("latest"), "deployed");
});

test("the URL of a commit leads a scoped token through the sign-in to its release", async () => {
  const grants = [{ prefix: "/models/acme/llm/", actions: ["read"] }];
  tokens.scientist = (await post("/tokens", { name: "scientist", tenant, grants })).token;
  await click("Sign out");
  await page.goto(`${nodes[0].url}/hub/acme/llm/commit/${first}`);
  await signIn("scientist");
  await see("125M", card("Release v1"));
  await page.goto(`${nodes[0].url}/hub/acme/llm/blob/main/eval/scores.txt`);
  await see("scores.txt", card("Files"));
  await see(/^new$/, card("eval/scores.txt"));
  await link("All models").click();
  await see("acme/llm", card("Models"));
  assert.equal(await row("").count(), 1);
  await click("Sign out");
  await signIn("ops");
});

test("a card that is costly to draw does not stall the page", async () => {
  const level = (i) => `<g id="g${i + 1}">${`<use href="#g${i}"/>`.repeat(10)}</g>`;
  const levels = Array.from({ length: 8 }, (_, i) => level(i)).join("");
  const table = `<table>${`<tr>${"<td colspan=50 rowspan=50>x".repeat(90)}`.repeat(100)}</table>`;
  await publish("/models/evil/slow", "v1", {
    "README.md": `![Nested](nested.svg) ![Plot](plot.svg)\n\n${table}\n\na${"\u0301".repeat(400_000)}\n\nThe end`,
    "nested.svg": svg(`<defs><rect id="g0" width="9" height="3"/>${levels}</defs><use href="#g8"/>`),
    "plot.svg": drawing,
  });
  await open("models", { tenant, repo: "evil/slow" });
  await see("The end");
  await see("Show the drawing: Nested");
  await click("Show the drawing: Plot");
  await page.getByRole("img", { name: "Plot" }).evaluate((image) => image.decode());
  assert.equal(await page.locator(".markdown img").count(), 1);
  assert.equal(await page.locator(".markdown [colspan]").count(), 0);
});
