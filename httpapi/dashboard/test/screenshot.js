// node test/screenshot.js FILE writes a PNG of the overview of a real cluster under load.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { card, closeBrowser, open, page, see, signIn, startBrowser } from "./browser.js";
import { content, eventually, get, put, startCluster, stopNodes } from "./cluster.js";

const maxBytes = 200_000;
const chartPoints = 10;

try {
  // A second disk on the same device would fill the page with warnings.
  await Promise.all([startCluster({ a: "8GiB" }), startBrowser()]);
  let n = 0;
  await eventually(async () => {
    const path = `/${["models", "vectors", "cache"][n % 3]}/shard-${n++}.bin`;
    await put(path, new Uint8Array(256 << 10));
    await Promise.all([content(path), content(path)]);
    return (await get("/cluster/history?range=hour")).points.length >= chartPoints;
  });
  await page.setViewportSize({ width: 1360, height: 920 });
  await open("overview");
  await signIn("ops");
  await see("The cluster is healthy");
  await see("1 of 1", card("Capacity"));
  await card("Throughput").locator("canvas").waitFor();
  const image = await page.screenshot({ caret: "initial" });
  assert.ok(image.length < maxBytes, `the screenshot has ${image.length} bytes`);
  writeFileSync(process.argv[2], image);
} finally {
  await Promise.all([stopNodes(), closeBrowser()]);
}
