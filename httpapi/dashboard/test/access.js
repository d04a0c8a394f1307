import assert from "node:assert/strict";
import { test } from "node:test";
import { button, check, click, fill, open, page, see, signIn } from "./browser.js";
import { admin, api, eventually, nodes, put, tokens, west } from "./cluster.js";

const navigation = () => page.locator("header nav a").allInnerTexts();

test("a wrong token is refused", async () => {
  await open("");
  await fill({ Token: "wrong" });
  await click("Sign in");
  await page.getByRole("alert").waitFor();
  await check("sign-in");
});

test("a tenant sees only its pages and files, until its token is revoked", async () => {
  await put("/ours.txt", "of acme", { "X-Tenant-ID": "acme" });
  await signIn("trainer");
  await see("ours.txt");
  await page.getByRole("link", { name: "My tokens and keys" }).waitFor();
  assert.deepEqual(await navigation(), [
    "Files",
    "Buckets",
    "Models",
    "My tokens and keys",
    "Usage",
    "Tiers",
    "Lifecycle",
  ]);
  await open("workers");
  await see("your token does not allow it");
  await open("tenants");
  await see("7 B");
  admin("access token revoke trainer --tenant acme");
  await button("Sign in").waitFor();
});

test("a scoped token gets only the pages and buttons that it can use", async () => {
  for (const path of ["/inbox/a", "/inbox2/a"]) await put(path, "x", { "X-Tenant-ID": "scoped" });
  const buttonsOn = async (name, query, text) => {
    await open(name, query);
    await see(text);
    return page.locator("main button").allInnerTexts();
  };
  async function signInWith(name, grants) {
    tokens[name] = JSON.parse(admin(`access token create ${name} --tenant scoped ${grants} -o json`)).token;
    await signIn(name);
    await page.getByRole("link", { name: "My tokens and keys" }).waitFor();
  }
  await signInWith("cleaner", "--grant read,delete:/inbox --grant read:/inbox2/");
  assert.deepEqual(await navigation(), ["Files", "Buckets", "My tokens and keys", "Usage"]);
  assert.deepEqual(await buttonsOn("files", { path: "/inbox/a" }, "CRC32C"), ["Download", "Share", "Delete"]);
  assert.deepEqual(await buttonsOn("files", { path: "/inbox2/a" }, "CRC32C"), ["Download", "Share"]);
  assert.deepEqual(await buttonsOn("buckets", {}, "inbox2"), []);
  admin("config set access.self_service_seconds=0");
  await eventually(async () => {
    await open("credentials");
    await see(/turned off|You have no tokens/);
    return (await page.getByText("turned off").count()) > 0;
  });
  assert.equal(await page.getByText("You have no tokens").count(), 0);
  assert.deepEqual(await buttonsOn("files", { path: "/inbox2/a" }, "CRC32C"), ["Download"]);
  assert.deepEqual(await navigation(), ["Files", "Buckets", "Usage"]);
  admin("config set access.self_service_seconds=7776000");
  await click("Sign out");
  await signInWith("camera", "--grant write:/inbox/");
  assert.deepEqual(await buttonsOn("files", { prefix: "/inbox/" }, "cannot list"), ["Upload", "Search"]);
  await click("Sign out");
  for (const name of ["cleaner", "camera"]) admin(`access token revoke ${name} --tenant scoped`);
  for (const path of ["/inbox/a", "/inbox2/a"]) await api("DELETE", `/files${path}`, null, { "X-Tenant-ID": "scoped" });
});

test("a read-only token gets no controls, and signing out forgets it", async () => {
  await signIn("viewer");
  const pages = {
    workers: "store-4",
    tiers: "Consistency",
    lifecycle: "There are no rules",
    settings: "uploads.expire_after_seconds",
    links: "No links",
    files: "No files",
    buckets: "There are no buckets",
  };
  for (const [name, text] of Object.entries(pages)) {
    await open(name);
    await see(text);
    assert.deepEqual(await page.locator("main button").allInnerTexts(), name === "files" ? ["Search"] : []);
  }
  await click("Sign out");
  await page.reload();
  await signIn("ops");
});

test("token and theme outlast a reload", async () => {
  await click("Dark theme");
  await page.reload();
  await click("Light theme");
});

test("another site cannot change a node without tokens", async () => {
  await api("PUT", "/files/kept", "x", {}, west);
  const other = await page.context().newPage();
  await other.goto(`${nodes[1].url}/healthz`);
  await other.evaluate(
    (url) => fetch(url, { method: "POST", mode: "no-cors", body: '{"from":"/kept","to":"/taken"}' }),
    `${west.url}/api/v1/storage/move`,
  );
  await other.close();
  assert.equal(await api("GET", "/files/kept", null, {}, west), "x");
});
