// Signing in through a third-party OpenID provider.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { button, card, check, click, confirm, open, page, row, see, signIn } from "./browser.js";
import { admin, api, eventually, get, nodes, put } from "./cluster.js";

let provider, issuerUrl;
after(() => provider?.kill());

const storedToken = () => page.evaluate(() => sessionStorage.getItem("token"));

async function signInAs(name) {
  await click("Sign in with corp");
  await page.locator("[name=login]").fill(name);
  await page.locator("[name=password]").fill("any");
  await click("Sign-in");
  await click("Continue");
}

test("an admin sees the issuers, and the page may connect only to their token endpoints", async () => {
  const script = fileURLToPath(new URL("../../../.ci/oidc/provider.js", import.meta.url));
  const flags = ["--seconds=20", `--dashboard=${nodes[0].url}/`];
  provider = spawn(process.execPath, [script, ...flags], { stdio: ["pipe", "pipe", "ignore"] });
  [issuerUrl] = await Promise.race([once(createInterface(provider.stdout), "line"), once(provider, "exit")]);
  admin("access principal set researchers --tenant lab --grant read,write:/models/llm/");
  admin(
    `access issuer set corp --url ${issuerUrl} --audience tiercel --client-id tiercel ` +
      "--scope email --scope offline_access --map lab/researchers:email=ada@example.com",
  );
  await eventually(async () => !!(await get("/sign-in")).issuers[0].token_endpoint);
  const policy = (await fetch(nodes[0].url)).headers.get("Content-Security-Policy");
  assert.equal(/connect-src [^;]*/.exec(policy)[0], `connect-src 'self' ${issuerUrl}/token`);
  await open("access");
  await see("email=ada@example.com → lab/researchers", row("corp", card("Issuers")));
  await check("access-issuers");
  await click("Sign out");
});

test("a forged, a cancelled and an unmapped sign-in each say what happened", async () => {
  await click("Sign in with corp");
  await button("Sign-in").waitFor();
  await page.goto(`${nodes[0].url}/?code=stolen&state=guessed`);
  await see("was not started in this tab");
  await click("Sign in with corp");
  await page.getByText("Cancel").click();
  await see("End-User aborted interaction");
  await signInAs("mallory");
  await see(/but the cluster has not.*mapping/);
  assert.equal(await storedToken(), null);
  await check("sign-in-unmapped");
});

test("a user with one prefix signs in, returns to their view, and outlasts their first token", async () => {
  for (const path of ["/models/llm/weights", "/models/secret/weights"]) await put(path, "x", { "X-Tenant-ID": "lab" });
  await page.evaluate(() => (location.hash = "#/files?prefix=/models/"));
  await signInAs("ada");
  await see("ada@example.com");
  assert.equal(page.url(), `${nodes[0].url}/#/files?prefix=/models/`);
  const headers = { Authorization: `Bearer ${await storedToken()}` };
  await row("llm/").waitFor();
  assert.equal(await row("secret/").count(), 0);
  await check("signed-in");
  assert.deepEqual(await page.locator("main button").allInnerTexts(), ["Search"]);
  for (const name of ["tenants", "tiers", "lifecycle", "files"]) {
    await open(name);
    await eventually(async () =>
      assert.deepEqual(await page.locator("main .notice, :text('Loading…')").allInnerTexts(), []),
    );
  }
  await eventually(async () => (await fetch(`${nodes[0].url}/api/v1/storage/whoami`, { headers })).status === 401);
  await card("Your access").getByRole("link", { name: "/models/llm/" }).click();
  await row("weights").waitFor();
  await click("Upload");
  await page
    .getByLabel("Files to upload")
    .setInputFiles({ name: "notes", mimeType: "text/plain", buffer: Buffer.from("x") });
  await confirm("Upload");
  await see("1 stored");
});

test("a sign-in that cannot be renewed ends with its token", async () => {
  provider.kill();
  await see("Your sign-in has expired");
  assert.equal(await storedToken(), null);
  admin("access issuer delete corp");
  for (const path of ["llm/weights", "llm/notes", "secret/weights"])
    await api("DELETE", `/files/models/${path}`, null, { "X-Tenant-ID": "lab" });
  await signIn("ops");
});
