import { keepFresh } from "./oidc";
import { identity, signOut, token } from "./session";
import { base, type Answer, type Method, type Request, type Route, type Schema } from "./types";

// A node answers a change within a minute. A read that takes this long is repeated by the next poll.
const timeoutMs = { read: 20_000, change: 130_000 };

export class ApiError extends Error {
  constructor(
    readonly code: Schema<"ErrorCode"> | "no_answer",
    message: string,
  ) {
    super(message);
  }
}

export const hasCode = (error: unknown, code: ApiError["code"]) => error instanceof ApiError && error.code === code;

/** A proxy may serve the node under a path prefix. */
export const root = new URL(".", location.origin + location.pathname).href.slice(0, -1);

// A browser does not tell a page why a connection has failed.
const noAnswer = `The node does not answer${location.protocol === "https:" ? ", or its certificate is not valid" : ""}.`;

/** Returns undefined if the text is not JSON, as the pages of a proxy are. */
export function jsonOf<T>(text: string): T | undefined {
  try {
    return JSON.parse(text) as T;
  } catch {
    return undefined;
  }
}

/** Reads the body of a failed request, which may come from a proxy. */
export function errorOf(body: string, status = 0): ApiError {
  const error = jsonOf<Schema<"Error">>(body)?.error;
  if (error?.message) return new ApiError(error.code, error.message);
  if (!status) return new ApiError("no_answer", noAnswer);
  const advice = status === 413 ? " Raise its limit on the size of requests." : "";
  return new ApiError("no_answer", `A proxy has answered in place of the node, with status ${status}.${advice}`);
}

/** An array repeats its parameter. */
export function queryText(query: object = {}): string {
  const pairs = Object.entries(query)
    .flatMap(([key, value]) => [value].flat().map((one) => [key, one]))
    .filter(([, value]) => value !== undefined && value !== "");
  return pairs.length ? `?${new URLSearchParams(pairs)}` : "";
}

/** A browser resolves "." and ".." before it sends a URL, which would then name another file or route. */
export function checkSegments(path: string) {
  if (/(^|\/)\.\.?(\/|$)/.test(path)) throw new ApiError("invalid_argument", 'A path must not contain "." or "..".');
}

export function urlOf(route: Route, id: string | number = "", query?: object): string {
  checkSegments(String(id));
  const encoded = route.endsWith("{path}")
    ? String(id).split("/").slice(1).map(encodeURIComponent).join("/")
    : encodeURIComponent(id);
  return root + base + route.replace(/{\w+}/, () => encoded) + queryText(query);
}

export function credentials(tenant?: string): Record<string, string> {
  return {
    ...(token.peek() && { Authorization: `Bearer ${token.peek()}` }),
    ...(tenant && { "X-Tenant-ID": encodeURIComponent(tenant) }),
  };
}

/** Calls an operation of the API and returns its answer. It throws an ApiError. */
export async function call<M extends Method, R extends Route>(method: M, route: R, request: Request<M, R> = {}) {
  const { id, query, body, headers, tenant } = request;
  const plain = typeof body === "string";
  await keepFresh();
  return fetchJson<Answer<M, R>>(urlOf(route, id, query ?? {}), {
    method,
    headers: { ...credentials(tenant), "Content-Type": plain ? "text/plain" : "application/json", ...headers },
    body: plain ? body : JSON.stringify(body),
  });
}

export async function fetchJson<T>(url: string, init: RequestInit = { method: "get", headers: credentials() }) {
  return (await exchange<T>(url, init)).answer;
}

/** Is fetchJson, but also returns the headers of the response. */
export async function exchange<T>(url: string, init: RequestInit) {
  const reads = init.method === "get";
  const sentToken = token.peek();
  let response: Response, text: string;
  try {
    const signal = AbortSignal.timeout(reads ? timeoutMs.read : timeoutMs.change);
    response = await fetch(url, { ...init, cache: "no-store", signal });
    text = await response.text();
  } catch {
    throw new ApiError("no_answer", `${noAnswer}${reads ? "" : " The change may have been made."}`);
  }
  const answer = jsonOf<T>(text);
  if (response.ok && (!text || answer !== undefined)) return { answer: answer as T, headers: response.headers };
  const ofHub = response.headers.get("X-Error-Message");
  const error = ofHub
    ? new ApiError(response.status === 401 ? "unauthenticated" : "unavailable", ofHub)
    : errorOf(text, response.status);
  if (error.code === "unauthenticated" && sentToken === token.peek()) {
    const who = identity.peek();
    const expired = who?.source === "oidc" && Date.parse(who.expires_at ?? "") <= Date.now();
    if (sentToken || who !== null)
      signOut(expired ? "Your sign-in has expired. Sign in again." : sentToken && error.message);
  }
  throw error;
}
