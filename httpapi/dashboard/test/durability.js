import assert from "node:assert/strict";
import { test } from "node:test";
import { card, check, click, fill, open, page, row, see } from "./browser.js";
import { api, eventually, get, put } from "./cluster.js";

test("selecting parts of the map shows the effect of their loss", async () => {
  await put("/models/durable.bin", "x");
  await eventually(async () => (await get("/cluster/status")).survives.hosts === 1);
  await open("durability");
  await see(/^1$/, row("critical", card("Survivable losses")));
  const answer = card("If they were lost");
  await page
    .getByLabel(/^Disk /)
    .last()
    .check();
  await see("Writes would continue.", answer);
  await click("Clear");
  await see("Select parts", answer);
  await fill({ "Host store-3": true });
  await see("Writes would continue.", answer);
  await fill({ "Rack rack-a": true });
  await see("Writes would stop.", answer);
  assert.ok(await page.getByLabel("Host store-1").isChecked(), "a host is lost with its rack");
  await check("durability");
  await fill({ "Datacenter east": true });
  await see((await get("/cluster/what-if?lose=dc:east")).sample_paths[0], answer);
  await api("DELETE", "/files/models/durable.bin");
});

test("files that share their content do not lower the overhead", async () => {
  const overhead = async () => {
    await open("overview");
    return Number(/takes ([\d.]+) times/.exec(await page.getByText("live content takes").innerText())[1]);
  };
  await put("/models/shared-0", Buffer.alloc(16 << 20));
  const before = await overhead();
  for (const i of [1, 2, 3])
    await api("POST", "/copy", JSON.stringify({ from: "/models/shared-0", to: `/models/shared-${i}` }));
  const after = await overhead();
  assert.ok(after > 1 && Math.abs(after - before) < 0.1, `${before}, then ${after}`);
  for (const i of [0, 1, 2, 3]) await api("DELETE", `/files/models/shared-${i}`);
});
