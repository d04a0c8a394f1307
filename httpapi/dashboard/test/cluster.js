// Real nodes for the tests: a cluster of four with TLS, credentials and two disks each, and an open single node.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { setDefaultCACertificates } from "node:tls";
import { fileURLToPath } from "node:url";

export const patienceMs = Number(process.env.PATIENCE_MS ?? 180_000);
export const nodes = [];
export const tokens = {};
export const west = { name: "west", flags: [] };

export const program = fileURLToPath(new URL("../../../bin/tiercel", import.meta.url));
const cwd = mkdtempSync(join(tmpdir(), "tiercel-dashboard-"));

export const tiercel = (line) => execFileSync(program, line.split(" "), { cwd, encoding: "utf8", stdio: "pipe" });

/** Creates an empty directory that is removed with the nodes. */
export const newDirectory = () => mkdtempSync(join(cwd, "user "));

const caFile = () => join(cwd, nodes[0].name, "tls/ca.crt");

/** Runs a command as the cluster's admin. */
export const admin = (line) => tiercel(`${line} --server ${nodes[0].url} --token ${tokens.ops} --tls-ca ${caFile()}`);

/** Repeats an attempt until it neither throws nor returns false. */
export async function eventually(attempt) {
  for (const end = Date.now() + patienceMs; ; await pause(100)) {
    try {
      const result = await attempt();
      if (result !== false) return result;
      throw new Error(`never true: ${attempt}`);
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** Calls the API as the admin until the node is able to answer. */
export async function api(method, path, body, headers = {}, node = nodes[0]) {
  const [status, text] = await eventually(async () => {
    const response = await fetch(`${node.url}/api/v1/storage${path}`, {
      method,
      body,
      headers: { Authorization: `Bearer ${tokens.ops}`, ...headers },
    });
    const text = await response.text();
    if (response.status >= 429) throw new Error(text);
    return [response.status, text];
  });
  if (status >= 400 && status !== 404) throw new Error(`${method} ${path}: ${text}`);
  return status === 404 ? null : text;
}

export const get = async (path) => JSON.parse(await api("GET", path));
export const fileUrl = (path) => `/files${path.split("/").map(encodeURIComponent).join("/")}`;
export const put = (path, content, headers) => api("PUT", fileUrl(path), content, headers);
export const content = (path) => api("GET", fileUrl(path));

export async function start(node) {
  const flags = [
    "--http=127.0.0.1:0",
    "--rpc=127.0.0.1:0",
    `--s3=${node === nodes[0] ? "127.0.0.1:0" : "off"}`,
    "--license=licence",
    "--capacity=8GiB",
    "--heartbeat-interval=500ms",
    `--data-dir=${node.name}`,
    `--host=${node.name}`,
  ];
  node.process = spawn(program, ["server", ...flags, ...node.flags], { cwd });
  node.ended = once(node.process, "close");
  let log = "";
  node.process.stderr.on("data", (text) => (log = (log + text).slice(-4000)));
  const ready = once(createInterface(node.process.stdout), "line", { signal: AbortSignal.timeout(patienceMs) });
  const [line] = await Promise.race([ready, node.ended]);
  const [, http, rpc, id] = /^ready http=(\S+) rpc=(\S+) node=(\S+)/.exec(line) ?? [];
  if (!id) throw new Error(`${node.name} did not start: ${log}`);
  Object.assign(node, { url: `${node === west ? "http" : "https"}://${http}`, rpc, id });
}

export function kill(node) {
  node.process?.kill("SIGKILL");
  return node.ended;
}

/** Runs a subcommand of `tiercel access` with the first node's local token, and returns its result. */
function access(line) {
  const env = { TIERCEL_DATA_DIR: join(cwd, nodes[0].name) };
  return JSON.parse(execFileSync(program, ["access", ...line.split(" "), "-o", "json"], { env, stdio: "pipe" }));
}

/** Creates the disks of a node, and returns their flags. */
const diskFlags = (name, type, disks) =>
  Object.entries(disks).map(([disk, capacity]) => {
    const path = join(cwd, `${name}-${disk}`);
    mkdirSync(path);
    return `--disk=${path},type=${type},capacity=${capacity}`;
  });

export async function startCluster(disks = { a: "3GiB", b: "5GiB" }) {
  writeFileSync(
    join(cwd, "licence"),
    tiercel("license issue --level enterprise --valid-from 2020-01-01 --expires 2099-01-01"),
  );
  // The page also lists the tokens of a file, so there is one such token.
  tiercel("token create --name monitoring --role read-only --cluster");
  for (const [i, type] of ["nvme", "ssd", "nvme", "hdd"].entries()) {
    const name = `store-${i + 1}`;
    const location = ["--dc=east", `--rack=rack-${i < 2 ? "a" : "b"}`];
    nodes.push({
      name,
      flags: ["--secure", "--auth-tokens=tokens.yaml", ...location, ...diskFlags(name, type, disks)],
    });
  }
  await Promise.all([start(nodes[0]), start(west)]);
  setDefaultCACertificates([readFileSync(caFile(), "utf8")]);
  const roles = { ops: "admin --cluster", viewer: "read-only --cluster", trainer: "read-write --tenant acme" };
  for (const [name, role] of Object.entries(roles)) tokens[name] = access(`token create ${name} --role ${role}`).token;
  // The command begins with "tiercel server".
  for (const node of nodes.slice(1)) node.flags.push(...access("join-token create").command.split(" ").slice(2));
  await Promise.all(nodes.slice(1).map(start));
  await eventually(async () => (await get("/cluster/status")).workers.healthy === 4);
  // Compaction would empty a worker whose drain a test wants to stay blocked.
  await api("PUT", "/cluster/config", '{"compaction":{"dead_share":0,"merge_below_bytes":0}}', { "If-Match": "*" });
}

export async function stopNodes() {
  await Promise.all([...nodes, west].map(kill));
  rmSync(cwd, { recursive: true });
}

process.on("SIGTERM", () => process.exit(1));
process.on("exit", () => [...nodes, west].forEach(kill));
