// Pushes with the Hugging Face client for JavaScript, in another process that verifies the node's certificate.
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const script = `
import { createRepo, repoExists, uploadFiles } from "@huggingface/hub";
const { repo, commitTitle, files } = JSON.parse(process.env.PUSH);
const at = { repo, hubUrl: process.env.HF_ENDPOINT, accessToken: process.env.HF_TOKEN };
if (!(await repoExists(at))) await createRepo({ ...at, private: true });
const blobs = Object.entries(files).map(([path, text]) => ({ path, content: new Blob([text]) }));
console.log((await uploadFiles({ ...at, commitTitle, files: blobs })).commit.oid);
`;

/** Pastes lines into a new shell in the directory cwd, and returns the output of a command that follows them. */
export async function paste({ lines, cwd }, command, ...words) {
  const options = { cwd, env: { PATH: process.env.PATH, HOME: cwd } };
  const { stdout } = await promisify(execFile)("sh", ["-ec", `${lines}\ncd /\n${command}`, "sh", ...words], options);
  return stdout.trim();
}

/** Pastes the lines of environment, pushes, and returns the commit's id. */
export function push(environment, repo, commitTitle, files) {
  const client = fileURLToPath(new URL("../../../.ci/hub", import.meta.url));
  const command = 'cd "$1"; NODE_EXTRA_CA_CERTS=$SSL_CERT_FILE PUSH=$2 "$3" --input-type=module -e "$4"';
  return paste(environment, command, client, JSON.stringify({ repo, commitTitle, files }), process.execPath, script);
}
