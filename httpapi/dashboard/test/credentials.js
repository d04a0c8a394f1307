import assert from "node:assert/strict";
import { test } from "node:test";
import { act, card, check, confirm, dialog, gone, open, page, row, see, click, signIn } from "./browser.js";
import { nodes, tokens } from "./cluster.js";

async function write(token, path) {
  const request = { method: "PUT", body: "x", headers: { Authorization: `Bearer ${token}` } };
  return (await fetch(`${nodes[0].url}/api/v1/storage/files${path}`, request)).status;
}

test("an admin creates a scoped token, which is shown once", async () => {
  await open("access");
  await see("In the token file", row("monitoring", card("Tokens")));
  const fields = { Name: "loader", Tenant: "lab", Grants: "read,write:/models/llm/", "Expires after": "30d" };
  await act("Create a token", "Create", fields);
  tokens.loader = await dialog().locator("code").innerText();
  await check("access-secret");
  await confirm("Done");
  await see("read,write:/models/llm/", card("Tokens"));
  assert.ok(!(await page.content()).includes(tokens.loader));
  assert.equal(await write(tokens.loader, "/models/other"), 403);

  await act("Add a key", "Create", { Name: "loader-s3" }, row("loader", card("Principals")));
  await see("Secret key", dialog());
  await confirm("Done");
  await see(/[:/]ops$/, row("loader-s3", card("S3 keys")));
  await act("Change rights", "Save", { Role: ["admin"] }, row("loader", card("Principals")));
  await see("admin", row("loader-s3", card("S3 keys")));
  await check("access");
});

test("a tenant's admin sees and revokes only its own credentials", async () => {
  await click("Sign out");
  await signIn("loader");
  await see("loader", card("Tokens"));
  assert.equal(await row("", card("Tokens")).count(), 1);
  await act("Revoke", "Revoke", {}, card("S3 keys"));
  await gone(row("loader-s3"));
  await click("Sign out");
  await signIn("ops");
  await act("Delete", "Delete", {}, row("loader", card("Principals")));
  await gone(row("loader"));
  assert.equal(await write(tokens.loader, "/models/llm/a"), 401);
});
