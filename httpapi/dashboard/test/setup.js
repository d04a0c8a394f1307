import assert from "node:assert/strict";
import { after, afterEach, before } from "node:test";
import { closeBrowser, page, problems, startBrowser } from "./browser.js";
import { startCluster, stopNodes } from "./cluster.js";

before(() => Promise.all([startCluster(), startBrowser()]));
after(() => Promise.all([stopNodes(), closeBrowser()]));
afterEach(async () => {
  await page.unrouteAll({ behavior: "ignoreErrors" });
  assert.deepEqual(problems.splice(0), []);
});
