// Calls @huggingface/hub for test_hub_clients.py. The argument is "model" or "dataset".
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import * as hub from "@huggingface/hub";

const type = process.argv[2];
const name = "js/files";
const at = { hubUrl: process.env.HF_ENDPOINT, accessToken: process.env.HF_TOKEN, repo: { type, name } };
const [info, list] = type === "model" ? [hub.modelInfo, hub.listModels] : [hub.datasetInfo, hub.listDatasets];
const file = (path, content) => ({ path, content: new Blob([content]) });
const read = async (path, more) => (await hub.downloadFile({ ...at, path, ...more }))?.text();

async function collect(items, field) {
  const values = [];
  for await (const item of items) values.push(item[field]);
  return values;
}

assert.equal((await hub.whoAmI(at)).name, "writer");
await assert.rejects(hub.createRepo({ ...at, license: "mit" }), /license/);
assert.equal(await hub.repoExists(at), false);
await hub.createRepo({ ...at, private: true, files: [file("first", "1")] });
assert.equal(await hub.repoExists(at), true);
await assert.rejects(hub.checkRepoAccess({ ...at, accessToken: undefined }), { statusCode: 401 });

const files = { ".gitattributes": "*.x lfs", "d/ü +#.parquet": "rows", empty: "", large: randomBytes(65 << 20) };
const { commit } = await hub.uploadFiles({ ...at, files: Object.entries(files).map((entry) => file(...entry)) });
const snapshot = await hub.snapshotDownload(at);
for (const [path, content] of Object.entries({ ...files, first: "1" })) {
  assert.ok(readFileSync(`${snapshot}/${path}`).equals(Buffer.from(content)), path);
}
assert.equal((await info({ ...at, name, additionalFields: ["sha"] })).sha, commit.oid);
assert.deepEqual(await collect(list({ ...at, search: { owner: "js" } }), "id"), [name]);
assert.equal(await hub.fileExists({ ...at, path: "empty" }), true);
assert.equal(await hub.fileExists({ ...at, path: "none" }), false);
assert.equal(await read("first", { raw: true }), "1");

await hub.createBranch({ ...at, branch: "dev" });
await hub.uploadFile({ ...at, branch: "dev", file: file("w.bin", "candidate") });
assert.deepEqual([await read("w.bin"), await read("w.bin", { revision: "dev" })], [undefined, "candidate"]);
await hub.deleteBranch({ ...at, branch: "dev" });
await assert.rejects(hub.uploadFile({ ...at, isPullRequest: true, file: file("a", "a") }), /no pull requests/);

const opened = await hub.downloadFile({ ...at, path: "first" });
await hub.deleteFile({ ...at, path: "first", parentCommit: commit.oid });
assert.equal(await opened.text(), "1", "a lazy download stays at its release");
assert.equal(await hub.countCommits(at), 3);
assert.equal((await collect(hub.listCommits({ ...at, batchSize: 1 }), "oid"))[1], commit.oid);
await hub.deleteRepo(at);
assert.equal(await hub.repoExists(at), false);
