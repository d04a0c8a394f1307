import assert from "node:assert/strict";
import { test } from "node:test";
import {
  act,
  button,
  card,
  check,
  click,
  confirm,
  dialog,
  fill,
  gone,
  open,
  page,
  press,
  row,
  see,
} from "./browser.js";
import { api, eventually, get, kill, nodes, put, start } from "./cluster.js";

/** The rows of its disks have a worker's id, too. */
const workerRow = (id) => row(id, card("All workers"));

/** Returns a node with this role, other than the one that serves the page. */
const nodeWith = (role) =>
  eventually(async () => {
    const { workers } = await get("/cluster/workers");
    return (
      nodes
        .slice(1)
        .find(({ id, process }) => !process.killed && workers.some((w) => w.worker_id === id && role.test(w.role))) ??
      false
    );
  });

test("a killed worker turns red, and heals when it returns", async () => {
  const victim = await nodeWith(/learner|none|voter/);
  await open("overview");
  await see("The cluster is healthy: 4 of 4");
  await check("overview");
  await open("workers");
  await see("Healthy", workerRow(victim.id));
  await kill(victim);
  await workerRow(victim.id).locator(".badge.critical").waitFor();
  await check("workers");
  await open("overview");
  await see("3 of 4 workers");
  await check("overview-degraded");
  await start(victim);
  await open("workers");
  await see("Healthy", workerRow(victim.id));
  await workerRow(victim.id).getByRole("link").click();
  await card("Volumes").waitFor();
  await check("worker");
});

test("files on a killed worker are marked and offer no download, and its disk type stays listed", async () => {
  // Tier 3 has one copy, and prefers the only hard disk.
  const victim = nodes[3];
  await eventually(
    async () =>
      JSON.parse(await put("/cache/outage/only-copy", "x", { "X-Storage-Tier": "3" })).replicas[0].worker_id ===
      victim.id,
  );
  await put("/cache/outage/replicated", "x", { "X-Storage-Tier": "1" });
  await kill(victim);
  await eventually(async () => !(await get("/cluster/status")).capacity.by_disk_type.hdd);
  await open("overview");
  await see("0 of 1", row("HDD", card("Capacity")));
  await open("files", { prefix: "/cache/" });
  await see("1 unreadable file", row("outage/"));
  await open("files", { prefix: "/cache/outage/" });
  await see("Unreadable (stranded)", row("only-copy"));
  assert.equal(await button("Download", row("only-copy")).count(), 0);
  assert.equal(await button("Download", row("replicated")).count(), 1);
  await check("files-unreadable");
  await open("files", { path: "/cache/outage/only-copy" });
  await card("Details").waitFor();
  await see("is on an unreachable worker");
  assert.equal(await button("Download").count(), 0);
  await start(victim);
  await button("Download").waitFor();
  await eventually(async () => (await get("/cluster/status")).workers.healthy === 4);
});

test("a host enters maintenance, becomes safe to stop, and returns to service", async () => {
  const { id, name } = await nodeWith(/voter/);
  const dryRun = '{"duration_seconds":1,"dry_run":true}';
  await eventually(
    async () => !JSON.parse(await api("POST", `/cluster/hosts/${name}/maintenance`, dryRun)).blockers.length,
  );
  await open("workers");
  await act("Maintenance", "Start maintenance", {}, page.locator("tr.group").filter({ hasText: name }));
  await see("Safe to stop", card("Hosts in maintenance"));
  await see("Maintenance", workerRow(id));
  await check("workers-maintenance");
  await act("End", "End maintenance", {}, card("Hosts in maintenance"));
  await gone(card("Hosts in maintenance"));
});

test("a worker is promoted, and the timeline has the election and the failure", async () => {
  const next = await nodeWith(/voter/);
  await open("workers");
  await act("Promote", "Promote", {}, workerRow(next.id));
  await open("timeline");
  await check("timeline");
  await fill({ Show: ["workers"] });
  await see(/is (unreachable|decommissioned)/, card("Events"));
  await fill({ Show: ["elections"] });
  await gone(row("is healthy again"));
  await see(`${next.name} became master`, card("Events"));
});

test("a dead worker is removed", async () => {
  const victim = await nodeWith(/learner|none|voter/);
  await kill(victim);
  await open("workers");
  await act("Remove", "Remove", { "only copy": true }, workerRow(victim.id));
  await see("Left", workerRow(victim.id));
});

test("a drain has a preview, and its job is paused, resumed and cancelled", async () => {
  // Writes need all three workers that are left, and copies are slow, so the drain cannot end by itself.
  await api("PUT", "/tiers/1/config", '{"min_copies":3}');
  await api("PUT", "/cluster/config", '{"node_background_bytes_per_second":1024}', { "If-Match": "*" });
  await eventually(async () => JSON.parse(await put("/models/everywhere", "x")).tier.copies_durable === 3);
  const { id } = await nodeWith(/voter/);
  await open("workers");
  await click("Drain", workerRow(id));
  await see("To copy", dialog());
  await check("drain");
  assert.equal((await get(`/cluster/workers/${id}`)).draining, false);
  await confirm("Start the drain");
  await see("Draining", workerRow(id));
  await press("Stop drain", /is cancelled/, workerRow(id));
  await act("Drain", "Start the drain", {}, workerRow(id));
  await open("jobs");
  await press("Pause", /is paused/, row(/^Drain/));
  await see(/^Paused$/);
  await check("jobs");
  await fill({ Filter: "paused" });
  await gone(row("Cancelled"));
  await page.getByRole("link", { name: /^Drain/ }).click();
  await card("Skipped volumes").waitFor();
  await check("job");
  await press("Resume", /is running/);
  await act("Cancel", "Cancel the job");
  await see(/^Cancelled$/);
});

test("a scrub and a rebalance are started", async () => {
  await open("jobs");
  for (const kind of ["Scrub", "Rebalance"]) {
    const accepted = (response) =>
      response.ok() &&
      response.url().endsWith(kind.toLowerCase()) &&
      response.request().postDataJSON().bandwidth_limit_bytes_per_second === 80 << 20;
    await Promise.all([page.waitForResponse(accepted), act(kind, "Start", { "Bandwidth limit": "80 MiB/s" })]);
  }
});

test("the page says so when there is no master, and when its node is gone", async () => {
  await open("overview");
  await see("Redundancy debt");
  await Promise.all(nodes.slice(1).map(kill));
  await see("The cluster has no master");
  await check("overview-no-master");
  await kill(nodes[0]);
  await see("The current state of the cluster is unknown");
  await see(/The node does not answer, or its certificate is not valid. Last updated/);
  await check("overview-stale");
});
