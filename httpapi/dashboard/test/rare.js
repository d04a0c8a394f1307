// States that four nodes cannot produce in seconds. These tests edit the real answers on their way to the page.
import assert from "node:assert/strict";
import { test } from "node:test";
import { act, button, card, check, click, fill, open, page, row, see } from "./browser.js";
import { eventually, get, nodes } from "./cluster.js";

async function answer(path, edit) {
  const json = await eventually(async () => {
    const real = await get(path);
    return { ...real, ...edit(real) };
  });
  await page.route(
    (url) => url.pathname.endsWith(path),
    (route) => route.fulfill({ json }),
  );
}

test("1,000 workers are paged and filtered", async () => {
  await answer("/cluster/workers", ({ workers }) => ({
    workers: Array.from({ length: 1000 }, (_, i) => ({
      ...workers[i % 4],
      worker_id: `n-${i}`,
      disks: workers[i % 4].disks.map((disk) => ({ ...disk, disk_id: `n-${i}` })),
      name: `host-${i}`,
      rack: `rack-${Math.floor(i / 40)}`,
      state: i === 777 ? "unreachable" : "healthy",
    })),
  }));
  await open("workers");
  await click("Next");
  await see("51–100 of 1,000");
  await fill({ Filter: "unreachable" });
  await see("host-777");
  assert.equal(await row("host-").count(), 1);
});

test("disks are listed under their host, with the cause of a fault", async () => {
  await answer("/cluster/workers", ({ workers: [w] }) => ({
    workers: [
      { ...w, disks: [{ ...w.disks[0], disk_id: "n-1.a", path: "/mnt/a", state: "failed", cause: "it hangs" }] },
    ],
  }));
  await open("workers");
  for (const text of [":/mnt/a", "it hangs", "1 disk error"]) await see(text);
});

test("the overview names lost files and the forecast, and releases the storm brake", async () => {
  const forecast_full_at = new Date(Date.now() + 12 * 86_400_000);
  await answer("/cluster/status", ({ capacity }) => ({
    capacity: { ...capacity, forecast_full_at },
    storm_brake: { engaged: true, would_move_bytes: 1 << 30 },
    warnings: [{ severity: "critical", text: "the brake is engaged", command: "tiercel workers" }],
  }));
  await answer("/cluster/replication", ({ tiers }) => void (tiers[0].volumes.lost = 1));
  await answer("/cluster/replication/files", () => ({ files: [{ tenant: "acme", path: "/gone.bin", state: "lost" }] }));
  await open("overview");
  for (const text of ["in 12 days", "tiercel workers", "/gone.bin"]) await see(text);
  await Promise.all([page.waitForResponse("**/storm-brake/release"), act("Release the brake", "Release")]);
});

test("a warning shows its command once", async () => {
  await answer("/cluster/status", () => ({
    warnings: [
      {
        severity: "warning",
        text: "the link is paused; run 'tiercel link resume dr'",
        command: "tiercel link resume dr",
      },
      { severity: "warning", text: "a worker is silent", command: "tiercel workers" },
    ],
  }));
  await open("overview");
  await see("A worker is silent");
  assert.deepEqual(await card("Warnings").locator("code").allInnerTexts(), [
    "tiercel link resume dr",
    "tiercel workers",
  ]);
});

test("a silent worker is not called healthy", async () => {
  await answer("/cluster/status", () => ({
    state: "degraded",
    workers: { total: 4, healthy: 4 },
    warnings: [{ code: "workers_silent", severity: "warning", text: "nothing is heard of a worker" }],
  }));
  await answer("/cluster/workers", ({ workers }) => ({
    workers: [{ missed_heartbeats: 1, role: "voter" }, { role: "unknown" }].map((change, i) => ({
      ...workers[i],
      state: "healthy",
      ...change,
    })),
  }));
  await open("overview");
  await see("some workers are not responding");
  await open("workers");
  await see("1 silent");
  await see("1 unknown");
});

test("the page works below the path of a proxy", async () => {
  await page.route("**/*", (route) => {
    const url = route.request().url();
    return url.includes("/store/") ? route.continue({ url: url.replace("/store/", "/") }) : route.abort();
  });
  await open("files", { path: "/notes/a" }, { url: `${nodes[0].url}/store` });
  await button("Download").first().waitFor();
});

test("a link lists its conflicts", async () => {
  const link = {
    name: "dr",
    state: "held",
    mode: "two_way",
    prefixes: [],
    endpoints: [],
    backlog: {},
    held: 0,
    conflicts: 1,
  };
  await answer("/cluster/links", () => ({ links: [link] }));
  await answer("/cluster/links/dr/files", () => ({
    files: [{ path: "/both.txt", state: "conflict" }],
    next_cursor: "",
  }));
  await open("links");
  await see("/both.txt");
});

test("a chart has a table with its values", async () => {
  await answer("/cluster/history", ({ points }) => {
    points.at(-1).rest.reads.bytes_per_second = 2 << 20;
    points.at(-1).s3.reads.bytes_per_second = 1 << 20;
  });
  await open("overview");
  await Promise.all([page.waitForRequest("**/history?range=day"), click("Last day")]);
  await card("Throughput").locator("canvas").waitFor();
  await click("Table", card("Throughput"));
  await row("3 MiB/s", card("Throughput")).waitFor();
});

test("the axis of a chart reaches its highest value", async () => {
  await answer("/cluster/history", ({ points }) => {
    for (const point of points) point.used_bytes = 3.25 * 2 ** 40;
    assert.ok(points.length);
  });
  await open("workers");
  await page.evaluate(() => {
    const { fillText } = CanvasRenderingContext2D.prototype;
    window.drawn = [];
    CanvasRenderingContext2D.prototype.fillText = function (text, ...position) {
      window.drawn.push(text);
      fillText.call(this, text, ...position);
    };
  });
  await open("overview");
  await eventually(() => page.evaluate(() => window.drawn.includes("3 TiB") || window.drawn.includes("2 TiB")));
  assert.ok(await page.evaluate(() => window.drawn.includes("4 TiB")));
});

test("the overview fits a phone", async () => {
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 800 });
  await open("overview");
  await check("phone");
  await eventually(() => page.evaluate(() => document.documentElement.scrollWidth === 390));
  await page.setViewportSize(size);
});
