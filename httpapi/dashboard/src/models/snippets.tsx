// Code that users paste into a shell or into Python. Other users choose the names in it.
import { personal } from "../api/personal";
import { identity } from "../api/session";
import { href } from "../route";
import { Code } from "../ui";
import { endpoint, type Info, type RepoRef } from "./hub";

/** Returns a Python string. It also escapes what a shell would expand, in case the line is pasted into one. */
const python = (text: string) =>
  `"${text.replace(/[^\w./-]/gu, (c) => `\\U${c.codePointAt(0)!.toString(16).padStart(8, "0")}`)}"`;

export const shell = (text: string) => (/^[\w.:/@-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/** Returns the module, the name to import from it, and the method to call. */
function loader({ kind }: RepoRef, { library_name: library, transformersInfo }: Info): [string, string, string?] {
  if (kind === "datasets") return ["datasets", "load_dataset"];
  if (library === "sentence-transformers") return ["sentence_transformers", "SentenceTransformer"];
  if (library === "diffusers") return ["diffusers", "DiffusionPipeline", ".from_pretrained"];
  // The node takes the class from its own table, never from a file.
  if (library === "transformers" && transformersInfo) return [library, transformersInfo.auto_model, ".from_pretrained"];
  return ["huggingface_hub", "snapshot_download"];
}

export function loadCode(ref: RepoRef, info: Info) {
  const [module, name, method = ""] = loader(ref, info);
  const result = module === "huggingface_hub" ? "directory" : ref.kind.slice(0, -1);
  const call = `${name}${method}(${python(ref.repo)}, revision=${python(info.sha ?? "")})`;
  return `from ${module} import ${name}\n${result} = ${call}`;
}

const caFile = "tiercel-ca.crt";

/** Where Debian, Red Hat, SUSE and macOS keep the public CAs. */
const publicCAs =
  "/etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-bundle.crt /etc/ssl/ca-bundle.pem /etc/ssl/cert.pem";

/** Returns the line that names the cluster's own CA in a variable, if there is such a CA. */
export const trust = (variable: string) => (personal.value?.ca_pem ? `\nexport ${variable}="$PWD/${caFile}"` : "");

// These variables replace the public CAs for most programs in the shell, so their file must include those.
const trustInPython = `
cat ${caFile} $(ls ${publicCAs} 2>/dev/null) > tiercel-bundle.crt
export SSL_CERT_FILE="$PWD/tiercel-bundle.crt" REQUESTS_CA_BUNDLE="$PWD/tiercel-bundle.crt"`;

/** Offers the file that the lines of trust and environment need. */
export function DownloadCA() {
  const pem = personal.value?.ca_pem;
  if (!pem) return null;
  return (
    <p>
      This cluster has its own CA.{" "}
      <a download={caFile} href={`data:application/octet-stream,${encodeURIComponent(pem)}`}>
        Download {caFile}
      </a>
      , and paste these lines in the directory that has it.
    </p>
  );
}

/** Some clients accept only a token that begins with hf_, and the node accepts every token in that form. */
export function environment(token?: string) {
  const value = token
    ? shell(token.replace(/^tiercel_/, "hf_"))
    : `"$(echo "\${TIERCEL_TOKEN:-$HF_TOKEN}" | sed 's/^tiercel_/hf_/')"`;
  const hub = `export HF_ENDPOINT=${shell(endpoint)}${identity.value?.authenticated ? ` HF_TOKEN=${value}` : ""}`;
  return personal.value?.ca_pem ? hub + trust("TIERCEL_TLS_CA") + trustInPython : hub;
}

/** The environment of the Hugging Face tools, a command that needs it, and how to get the token. */
export function Environment({ command }: { command?: string }) {
  const own = personal.value;
  return (
    <>
      <DownloadCA />
      <Code label="Environment" text={environment() + (command ? `\n${command}` : "")} />
      {own && identity.value?.authenticated && (
        <p class="muted small">
          Set TIERCEL_TOKEN or HF_TOKEN to your token first.{" "}
          {!own.refusal ? (
            <a href={href("credentials")}>Create a token</a>
          ) : identity.value.source === "oidc" ? (
            "An admin can create one for you."
          ) : (
            "Use the one that you signed in with."
          )}
        </p>
      )}
    </>
  );
}
