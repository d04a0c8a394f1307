import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { act, card, check, click, confirm, dialog, fill, gone, open, page, row, see } from "./browser.js";
import { api, content, get, put } from "./cluster.js";

async function upload(files, fields) {
  await click("Upload");
  await page
    .getByLabel("Files to upload")
    .setInputFiles(
      Object.entries(files).map(([name, bytes]) => ({ name, mimeType: "text/plain", buffer: Buffer.from(bytes) })),
    );
  await confirm("Upload", fields);
}

async function download(within) {
  const [file] = await Promise.all([page.waitForEvent("download"), click("Download", within)]);
  return { name: file.suggestedFilename(), bytes: readFileSync(await file.path()) };
}

test("files with odd names are uploaded, listed and downloaded", async () => {
  const [odd, weights] = [`<b>50%2F & "#?+$&\\ 猛.txt`, randomBytes(1 << 20)];
  await open("files", { prefix: "/models/" });
  await upload({ "wëights.bin": weights, [odd]: "odd content", "a\u202etxt.exe": "" });
  await see("3 stored");
  await see("a‹U+202e›txt.exe", card("In /models/"));
  await check("files");
  await click("Clear ended");
  assert.deepEqual(await download(row("wëights.bin")), { name: "wëights.bin", bytes: weights });
  await page.getByRole("link", { name: odd }).click();
  await see("odd content");
  assert.equal(String((await download()).bytes), "odd content");
  await open("files", { path: "/../cluster/backup" });
  await see("must not contain");
  await open("files", { tenant: "猛" });
  await see("The tenant must be");
});

test("an upload replaces a file only if asked to, and can be cancelled", async () => {
  await put("/notes/a", "first");
  await open("files", { prefix: "/notes/" });
  await page.route("**/files/notes/slow", () => {});
  await upload({ slow: "x", a: "second" });
  await click("Cancel", row("slow"));
  await see("exists already");
  await upload({ a: "third" }, { Replace: true });
  await see("1 cancelled, 1 failed, 1 stored");
  assert.equal(await content("/notes/a"), "third");
  await click("Clear ended");
});

test("an upload that a proxy answers is not called stored", async () => {
  await page.route("**/files/notes/large", (route) => route.fulfill({ status: 413, json: { error: "too large" } }));
  await page.route("**/files/notes/late", (route) => route.fulfill({ body: "<h1>Sign in again</h1>" }));
  await upload({ large: "x", late: "x" });
  await see("2 failed");
  await see("Raise its limit");
  await click("Clear ended");
});

test("a download that fails says why", async () => {
  await page.route("**/download?*", (route) => route.continue({ url: `${route.request().url()}-gone` }));
  await click("Download");
  await see(/The download failed.*no .*file/i);
});

test("a bucket is created, and a file in it is shared with a stranger", async () => {
  await open("buckets");
  await click("Create a bucket");
  await fill({ Name: "Not_Valid" });
  await click("Create", dialog());
  await see("3 to 63 of a-z", dialog());
  await confirm("Create", { Name: "reports" });
  await row("reports").waitFor();
  await check("buckets");
  await page.getByRole("link", { name: "reports" }).click();
  await upload({ "q1 & ü#.txt": "figures" });
  await see("1 stored");
  await click("Clear ended");
  await click("Share");
  await see(
    /cannot .* revoke a single one, and signing out does not end.*move or delete.*token .* is revoked/,
    dialog(),
  );
  await check("share-question");
  await confirm("Create link", { "Expires after": "1h" });
  const url = await dialog().locator("pre").innerText();
  const until = Date.parse(/until (.*)\./.exec(await dialog().innerText())[1]);
  assert.ok(until > Date.now() && until < Date.now() + 3601_000);
  await check("share");
  await confirm("Done");
  assert.equal(await (await fetch(url)).text(), "figures");
});

test("a directory is read page by page, and searched by prefix", async () => {
  await Promise.all(Array.from({ length: 60 }, (_, i) => put(`/shards/part-${100 + i}`, "x")));
  await open("files");
  await page.getByRole("link", { name: "shards/" }).click();
  await click("Next");
  await see("part-159");
  await click("Previous");
  await see("part-100");
  await fill({ "Paths that begin with": "/shards/part-15" });
  await click("Search");
  await see("part-150");
  assert.equal(await row("part-").count(), 10);
});

test("a file is copied, moved, given another tier, and deleted only after a confirmation", async () => {
  await open("files", { path: "/notes/a" });
  await act("Copy", "Copy", { "New path": "/notes/copied" });
  await see("copied", page.locator("h1"));
  await act("Move", "Move", { "New path": "/notes/moved" });
  await see("moved", page.locator("h1"));
  await act("Change tier", "Move", { Tier: ["2"] });
  await see("2 · important");
  await page.getByRole("button", { name: "Delete" }).press("Enter");
  await dialog().waitFor();
  await page.keyboard.press("Enter"); // the focus is on the harmless button
  await gone(dialog());
  assert.equal(await page.locator(":focus").innerText(), "Delete");
  assert.equal(await content("/notes/moved"), "third");
  await act("Delete", "Delete");
  await card("In /notes/").waitFor();
  assert.deepEqual(
    (await get("/files?prefix=/notes/")).files.map((file) => file.path),
    ["/notes/a"],
  );
});

test("a deleted file is restored from its versions", async () => {
  await act("Versioning", "Save", { "Days to keep a replaced version": "30" });
  await see("kept for 30 days");
  await act("Delete", "Delete");
  await fill({ Show: ["versions"] });
  await click("Search");
  assert.equal(String((await download(row("Old"))).bytes), "third");
  await act("Restore", "Restore");
  assert.equal(await content("/notes/a"), "third");
  await act("Erase", "Erase", {}, row("Old"));
  await gone(row("Old"));
});

test("releases are compared, and one is activated unless another was published meanwhile", async () => {
  async function publish(name, files) {
    for (const [path, text] of Object.entries(files)) {
      const digest = createHash("sha256").update(text).digest("base64"); // without it, every file counts as changed
      await api("PUT", `/files/models/staged/${path}`, text, { "Content-Digest": `sha-256=:${digest}:` });
    }
    await api("POST", "/releases", JSON.stringify({ directory: "/models/llm/", name, from: "/models/staged/" }));
  }
  await publish("v1", { "config.json": "{}", weights: "one", "notes.txt": "x" });
  await publish("v2", { "config.json": "{}", weights: "two", "vocab.txt": "y" });
  await open("files", { prefix: "/models/llm/" });
  const release = (name) => row(name, card("Releases"));
  await see("Current", release("v2"));
  await click("Changes", release("v2"));
  await see("Removed", row("notes.txt", card("Changes")));
  await see("Added", row("vocab.txt", card("Changes")));
  assert.equal(await row("", card("Changes")).count(), 3);
  await check("releases");
  await fill({ "From release": ["v2"] });
  await see("Both releases have the same files.");
  await click("Roll back", release("v1"));
  await see("instead of v2", dialog());
  await publish("v3", { weights: "three" });
  await click("Roll back", dialog());
  await dialog().getByRole("alert").waitFor();
  await click("Close", dialog());
  assert.equal(await content("/models/llm/weights"), "three");
  await see("Current", release("v3"));
  await act("Roll back", "Roll back", {}, release("v1"));
  await see("Current", release("v1"));
  assert.equal(await content("/models/llm/weights"), "one");
});

test("the placement of a stored and of a planned file is explained", async () => {
  await open("files", { path: "/models/wëights.bin" });
  await page.getByRole("link", { name: "Why is it here?" }).click();
  await card("Where it is").waitFor();
  await see(/^Chosen$/, card("Scores"));
  await check("placement");
  await fill({ Path: "/models/planned", "Planned size": "4 TiB" });
  await click("Explain");
  await see("There is no file at this path");
  await see(/^Refused$/, card("Scores"));
});
