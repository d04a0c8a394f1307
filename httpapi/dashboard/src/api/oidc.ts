// The authorization code flow of OpenID Connect, with PKCE. The ID token is the bearer token; the node verifies it.
import { identity, keepToken, token } from "./session";
import type { Answer } from "./types";

export type Issuer = Answer<"get", "/sign-in">["issuers"][number];

/** What the tab remembers while the user is at the issuer. */
interface Pending {
  issuer: Issuer;
  state: string;
  nonce: string;
  verifier: string;
  view: string;
}

const redirect_uri = location.origin + location.pathname;
const timeoutMs = 15_000;
const retryMs = 10_000;

/** The refresh token is only in memory. A duplicated tab would reuse a stored one, and the issuer would revoke it. */
let renewal: { issuer: Issuer; refresh_token: string; dueAt: number; expiresAt: number } | undefined;
let renewing: Promise<void> | undefined;
token.subscribe((value) => void (value || (renewal = undefined)));

const base64url = (bytes: Uint8Array) =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

/** Sends the user to the issuer. With otherAccount, the issuer asks who they are even if it knows. */
export async function leaveFor(issuer: Issuer, otherAccount: boolean) {
  if (!isSecureContext) throw new Error(`Open this page with https:// to sign in with ${issuer.name}.`);
  if (!/^https?:\/\//.test(issuer.authorization_endpoint))
    throw new Error(`This node cannot reach ${issuer.name}. Try again later, or tell an operator.`);
  const pending: Pending = { issuer, state: random(), nonce: random(), verifier: random(), view: location.hash };
  const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(pending.verifier));
  const scopes = new Set(["openid", ...issuer.scopes]);
  const url = new URL(issuer.authorization_endpoint);
  const query = {
    response_type: "code",
    client_id: issuer.client_id,
    redirect_uri,
    scope: [...scopes].join(" "),
    state: pending.state,
    nonce: pending.nonce,
    code_challenge: base64url(new Uint8Array(challenge)),
    code_challenge_method: "S256",
    prompt: [otherAccount && "login", scopes.has("offline_access") && "consent"].filter(Boolean).join(" "),
  };
  for (const [name, value] of Object.entries(query)) if (value) url.searchParams.set(name, value);
  sessionStorage.setItem("sign-in", JSON.stringify(pending));
  location.assign(url);
}

/** Returns the ID token if the user has just returned from an issuer. */
export async function finishSignIn(): Promise<string | undefined> {
  const query = new URLSearchParams(location.search);
  if (!query.has("state")) return undefined;
  const pending = JSON.parse(sessionStorage.getItem("sign-in") ?? "null") as Pending | null;
  sessionStorage.removeItem("sign-in");
  history.replaceState(null, "", redirect_uri + (pending?.view ?? ""));
  dispatchEvent(new Event("hashchange"));
  if (pending?.state !== query.get("state") || (query.has("iss") && query.get("iss") !== pending.issuer.url)) {
    if (token.peek()) return undefined; // a link must not sign the user out
    throw new Error("This sign-in was not started in this tab. Try again.");
  }
  const { issuer, verifier: code_verifier } = pending;
  if (query.has("error")) throw rejection(issuer, Object.fromEntries(query));
  const code = query.get("code") ?? "";
  const got = await requestTokens(issuer, { grant_type: "authorization_code", code, code_verifier, redirect_uri });
  if (got.claims.nonce !== pending.nonce) throw new Error("The token belongs to another sign-in. Try again.");
  renewal = got.next;
  return got.idToken;
}

const rejection = ({ name }: Issuer, { error, error_description }: Record<string, string>) =>
  new Error(`The issuer ${name} did not sign you in: ${error_description ?? error ?? "it sent no ID token"}`);

async function requestTokens(issuer: Issuer, form: Record<string, string>) {
  let answer: Record<string, string>;
  try {
    const response = await fetch(issuer.token_endpoint, {
      method: "post",
      body: new URLSearchParams({ ...form, client_id: issuer.client_id }),
      redirect: "error",
      signal: AbortSignal.timeout(timeoutMs),
    });
    answer = await response.json();
  } catch {
    throw new Error(`The issuer ${issuer.name} does not respond, or does not allow the origin ${location.origin}.`);
  }
  const { id_token: idToken, refresh_token = form.refresh_token } = answer;
  const payload = idToken?.split(".")[1]?.replaceAll("-", "+").replaceAll("_", "/");
  if (!idToken || !payload) throw rejection(issuer, answer);
  const claims = JSON.parse(atob(payload)) as { nonce?: string; iat: number; exp: number };
  const lifeMs = (claims.exp - claims.iat) * 1000; // the browser's clock need not agree with the issuer's
  const times = { dueAt: Date.now() + lifeMs / 2, expiresAt: Date.now() + lifeMs };
  return { idToken, claims, next: refresh_token ? { issuer, refresh_token, ...times } : undefined };
}

async function renew(old: NonNullable<typeof renewal>) {
  try {
    const got = await requestTokens(old.issuer, { grant_type: "refresh_token", refresh_token: old.refresh_token });
    if (renewal !== old) return; // the user has signed out
    renewal = got.next;
    keepToken(got.idToken);
    identity.value &&= { ...identity.value, expires_at: new Date(got.claims.exp * 1000).toISOString() };
  } catch {
    old.dueAt = Date.now() + retryMs; // until the node rejects the token
  }
}

/** Renews the token halfway through its life. It waits only if the token is about to expire, as after a sleep. */
export async function keepFresh() {
  if (!renewal || Date.now() < renewal.dueAt) return;
  renewing ??= renew(renewal).finally(() => (renewing = undefined));
  if (Date.now() > renewal.expiresAt - timeoutMs) await renewing;
}

setInterval(keepFresh, 1000); // a hidden tab does not poll, but may upload
