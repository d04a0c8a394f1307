// Calls of /hub, which openapi.json does not describe.
import { checkSegments, credentials, exchange, queryText, root } from "../api/client";
import { keepFresh } from "../api/oidc";
import { href } from "../route";

export const endpoint = `${root}/hub`;

/** The models or the datasets of a tenant. */
export interface Scope {
  tenant: string;
  kind: "models" | "datasets";
}

export interface RepoRef extends Scope {
  repo: string;
}

/** A repository at one release. Without a current release, a listing has only its id. */
export interface Info {
  id: string;
  sha?: string;
  lastModified?: string;
  mainSize?: number;
  pipeline_tag?: string;
  library_name?: string;
  tags: string[];
  transformersInfo?: { auto_model: string };
  safetensors?: { total: number; parameters: Record<string, number> };
  metadataProblems?: string[];
  metadataIncomplete?: boolean;
}

export const directoryOf = ({ kind, repo }: RepoRef) => `/${kind}/${repo}/`;
export const pageOf = (scope: Scope, more?: object) => href("models", { ...scope, ...more });

async function get<T>({ tenant, kind }: Scope, rest: string) {
  await keepFresh();
  return exchange<T>(`${endpoint}/api/${kind}${rest}`, { method: "get", headers: credentials(tenant) });
}

export async function getInfo(ref: RepoRef, id: string) {
  checkSegments(ref.repo);
  return (await get<Info>(ref, `/${ref.repo.split("/").map(encodeURIComponent).join("/")}/revision/${id}`)).answer;
}

/** Returns the next page that is not empty, and the cursor of its successor or "". */
export async function listRepos(scope: Scope, query: object): Promise<{ repos: Info[]; next: string }> {
  const { answer: repos, headers } = await get<Info[]>(scope, queryText(query));
  const next = /[?&]cursor=([\w-]+)/.exec(headers.get("Link") ?? "")?.[1] ?? "";
  return next && !repos.length ? listRepos(scope, { ...query, cursor: next }) : { repos, next };
}

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
export const parametersOf = ({ safetensors }: Info) => safetensors && compact.format(safetensors.total);

/** Returns the data types, the most frequent first. */
export const typesOf = ({ safetensors }: Info) =>
  Object.entries(safetensors?.parameters ?? {})
    .sort(([, a], [, b]) => b - a)
    .map(([type]) => type)
    .join(", ");

/** Returns the values of the tags of the form key:value. */
export const tagged = ({ tags }: Info, key: string) =>
  tags
    .map((tag) => tag.split(":"))
    .flatMap((parts) => (parts.length === 2 && parts[0] === key ? parts[1]! : []))
    .join(", ");

export const taskOf = (info: Info) => info.pipeline_tag ?? tagged(info, "task_categories");
