// Signing in through a third-party OpenID provider.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { act, button, card, check, click, confirm, dialog, gone, open, page, row, see, signIn } from "./browser.js";
import { admin, eventually, get, newDirectory, nodes, program, put } from "./cluster.js";
import { paste, push } from "./push.js";

let provider, issuerUrl;
after(() => provider?.kill());

const storedToken = () => page.evaluate(() => sessionStorage.getItem("token"));
const link = (name) => page.getByRole("link", { name, exact: true });
const whoami = async (token) =>
  (await fetch(`${nodes[0].url}/api/v1/storage/whoami`, { headers: { Authorization: `Bearer ${token}` } })).status;

async function navigation() {
  await link("My tokens and keys").waitFor();
  return page.locator("header nav a").allInnerTexts();
}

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
  const firstToken = await storedToken();
  await row("llm/").waitFor();
  assert.equal(await row("secret/").count(), 0);
  await check("signed-in");
  assert.deepEqual(await page.locator("main button").allInnerTexts(), ["Search"]);
  assert.deepEqual(await navigation(), ["Files", "Buckets", "Models", "My tokens and keys", "Usage"]);
  for (const name of ["buckets", "models", "credentials", "tenants", "files"]) {
    await open(name);
    await eventually(async () =>
      assert.deepEqual(await page.locator("main .notice, :text('Loading…')").allInnerTexts(), []),
    );
  }
  await eventually(async () => (await whoami(firstToken)) === 401);
  await card("Your access").getByRole("link", { name: "/models/llm/" }).click();
  await row("weights").waitFor();
  await click("Upload");
  await page
    .getByLabel("Files to upload")
    .setInputFiles({ name: "notes", mimeType: "text/plain", buffer: Buffer.from("x") });
  await confirm("Upload");
  await see("1 stored");
});

const codeIn = (within, name) => within.getByRole("group", { name, exact: true }).locator("pre").innerText();

/** Downloads the CA, and returns its directory with the lines for a shell. */
async function environmentIn(within) {
  const offer = within.getByRole("link", { name: "Download tiercel-ca.crt" });
  const [file] = await Promise.all([page.waitForEvent("download"), offer.click()]);
  const cwd = newDirectory();
  await file.saveAs(join(cwd, file.suggestedFilename()));
  return { cwd, lines: await codeIn(within, "Environment") };
}

/** Creates a token on the open page, and returns it with the lines for a shell. */
async function createToken(fields) {
  await act("Create a token", "Create", fields);
  return { token: await codeIn(dialog(), "Token"), environment: await environmentIn(dialog()) };
}

let laptop, good, bad;

test("a person signs in, creates a token, and pushes a model with it", async () => {
  admin("access principal set researchers --tenant lab --grant read,write,publish:/models/acme/");
  await click("Sign out");
  await page.context().clearCookies();
  await signInAs("ada");
  await link("Models").click();
  await see("There are no models yet");
  await link("Create a token").click();
  laptop = await createToken({ Name: "laptop" });
  await check("personal-secret");
  await confirm("Done");
  await see("in 30 days", row("laptop"));
  assert.ok(!(await page.content()).includes(laptop.token.slice(-20)));

  const files = { "README.md": "# Pushed by Ada", "weights.bin": "good" };
  good = await push(laptop.environment, "acme/bert", "A good run", files);
  bad = await push(laptop.environment, "acme/bert", "A bad run", { "weights.bin": "bad" });
  await assert.rejects(push(laptop.environment, "other/bert", "Beyond her rights", files), /statusCode: 40[34]/);
  await link("Models").click();
  await link("acme/bert").click();
  await see("Pushed by Ada", card("Model card"));
  await card(`Release ${bad.slice(0, 8)}`)
    .getByRole("link", { name: "Create a token" })
    .waitFor();
});

test("the pasted lines trust the cluster's CA, and keep the public ones", async () => {
  assert.match(await paste(laptop.environment, '"$1" ls /models/acme/', program), /bert/);
  const { cwd, lines } = await environmentIn(card(`Release ${bad.slice(0, 8)}`));
  const ofModel = { cwd, lines: `TIERCEL_TOKEN=${laptop.token}\n${lines}` };
  assert.equal(await paste({ cwd, lines: `HF_TOKEN=hf_mine\n${lines}` }, 'echo "$HF_TOKEN"'), "hf_mine");
  await push(ofModel, "acme/other", "From the page of a model", { a: "a" });
  for (const variable of ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"])
    assert.ok((await paste(ofModel, `grep -c BEGIN "$${variable}"`)) > 20, variable);
});

test("a commit has the same name in the history, where it is rolled back to, and on the command line", async () => {
  const name = good.slice(0, 8);
  await see(name, row("A good run"));
  await link("Open in Files").click();
  await card("In /models/acme/bert/").waitFor();
  await see(name, row("A good run"));
  await check("releases-pushed");
  await click("Roll back", row("A good run"));
  await see(`get ${name} (A good run) instead of ${bad.slice(0, 8)} (A bad run)`, dialog());
  await confirm("Roll back");
  assert.doesNotMatch(await page.innerText("body"), /commit-/);
  assert.match(admin("release ls /models/acme/bert --tenant lab"), new RegExp(`^${name} .* current `, "m"));
});

test("a person narrows and revokes their own tokens and keys", async () => {
  await open("credentials");
  const reader = await createToken({ Name: "reader", Rights: ["read-only"], "Expires after": "12h" });
  await confirm("Done");
  await assert.rejects(push(reader.environment, "acme/bert", "Not allowed", { a: "a" }), /statusCode: 403/);
  await act("Create a key", "Create", { Name: "notebook" });
  const listBuckets =
    'curl -sS --fail-with-body --cacert "$AWS_CA_BUNDLE" --aws-sigv4 aws:amz:us-east-1:s3 "$AWS_ENDPOINT_URL/" ' +
    '-u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H "x-amz-content-sha256: UNSIGNED-PAYLOAD"';
  assert.match(await paste(await environmentIn(dialog()), listBuckets), /<ListAllMyBucketsResult/);
  await confirm("Done");
  await row("notebook", card("S3 keys")).waitFor();
  await check("personal");
  assert.equal(await whoami(reader.token), 200);
  for (const name of ["reader", "notebook"]) {
    await act("Revoke", "Revoke", {}, row(name));
    await gone(row(name));
  }
  await eventually(async () => (await whoami(reader.token)) === 401);
});

test("a sign-in that cannot be renewed ends with its token", async () => {
  provider.kill();
  await see("Your sign-in has expired");
  assert.equal(await storedToken(), null);
  assert.equal(await whoami(laptop.token), 200);
  admin("access issuer delete corp");
  await eventually(async () => (await whoami(laptop.token)) === 401);
  await signIn("ops");
});
