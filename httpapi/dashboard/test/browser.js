// One browser tab, and the steps that a user takes in it.
import axe from "axe-core";
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { chromium } from "playwright-core";
import { eventually, nodes, patienceMs, tokens } from "./cluster.js";

let browser;
export let page;

/** Errors of the page, violations of its policy and requests that must never be made. */
export const problems = [];

export async function startBrowser() {
  const executablePath = process.env.CHROMIUM || execSync("command -v chromium", { encoding: "utf8" }).trim();
  browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
  const context = await browser.newContext({ viewport: { width: 1360, height: 860 }, ignoreHTTPSErrors: true });
  context.setDefaultTimeout(patienceMs);
  page = await context.newPage();
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("console", (message) => {
    // The browser itself logs every refused request, and the tests cause those on purpose.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
      problems.push(message.text());
  });
  page.on("request", (request) => {
    if (/^http(?!s?:\/\/127\.0\.0\.1:)|tiercel_/.test(request.url())) problems.push(`a request to ${request.url()}`);
  });
}

export const closeBrowser = () => browser?.close();

export const dialog = () => page.getByRole("dialog");
export const card = (name) => page.getByRole("region", { name, exact: true });
export const row = (hasText, within = page) => within.locator("tbody tr").filter({ hasText });
export const button = (name, within = page) => within.getByRole("button", { name, exact: true });
export const click = (name, within) => button(name, within).first().click();
export const gone = (locator) => locator.first().waitFor({ state: "detached" });

export async function see(text, within = page) {
  try {
    await within.getByText(text).first().waitFor();
  } catch {
    assert.fail(`${text} did not appear. The page says:\n${(await page.innerText("body")).slice(0, 3000)}`);
  }
}

/** Goes to a view, and waits until it has replaced the one before. */
export async function open(name, query = {}, node = nodes[0]) {
  const url = `${node.url}/#/${name}?${new URLSearchParams(query)}`;
  await page.evaluate(() => document.querySelector("main h1")?.setAttribute("data-old", ""));
  await (page.url() === url ? page.reload() : page.goto(url));
  await page.locator("h1:not([data-old])").waitFor();
}

export async function signIn(name) {
  await fill({ Token: tokens[name] });
  await page.keyboard.press("Enter");
  await button("Sign out").waitFor();
}

/** Fills in fields by their labels. true ticks a box, and an array chooses an option. */
export async function fill(fields, within = page) {
  for (const [label, value] of Object.entries(fields)) {
    const field = within.getByLabel(label, { exact: value !== true });
    await (value === true ? field.check() : Array.isArray(value) ? field.selectOption(value) : field.fill(value));
  }
}

/** Confirms the open dialog. As a user would, it tries again while the cluster refuses, for example in an election. */
export async function confirm(confirmLabel, fields = {}) {
  await fill(fields, dialog());
  await eventually(async () => {
    await click(confirmLabel, dialog());
    await gone(page.locator("dialog [aria-busy=true]"));
    assert.deepEqual(await dialog().getByRole("alert").allInnerTexts(), []);
  });
}

/** Clicks a button and confirms its dialog. */
export async function act(name, confirmLabel, fields, within) {
  await click(name, within);
  await confirm(confirmLabel, fields);
}

/** Clicks a button that acts at once, until its outcome is the expected one. */
export async function press(name, outcome, within) {
  // An outcome fades by the clock, so its text is kept.
  await page.locator(".toast").evaluate((toast) => {
    const keep = () => (window.lastOutcome = toast.textContent || window.lastOutcome);
    new MutationObserver(keep).observe(toast, { subtree: true, childList: true, characterData: true });
  });
  await eventually(async () => {
    await click(name, within);
    await gone(page.locator("[aria-busy=true]"));
    assert.match(await page.evaluate(() => window.lastOutcome), outcome);
  });
}

/** Checks the page with axe, in light and in dark. Only the colours differ between the two. */
export async function check(name) {
  await gone(page.getByText("Loading…"));
  await page.evaluate(() => document.querySelector(".toast button")?.click());
  if (await page.evaluate(() => !window.axe)) await page.evaluate(axe.source); // once for each document: it is slow
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    await page.locator(colorScheme === "dark" ? "html.dark" : "html:not(.dark)").waitFor();
    const runOnly = colorScheme === "dark" ? ["color-contrast", "link-in-text-block"] : undefined;
    const violations = await page.evaluate(async (options) => (await window.axe.run(options)).violations, {
      runOnly,
      resultTypes: ["violations"],
      iframes: false,
    });
    problems.push(
      ...violations.map(({ nodes: [node] }) => `${name}, ${colorScheme}: ${node.html}: ${node.failureSummary}`),
    );
    if (process.env.SHOTS)
      await page.screenshot({
        path: `${process.env.SHOTS}/${name}-${colorScheme}.png`,
        fullPage: true,
        caret: "initial",
      });
  }
}
