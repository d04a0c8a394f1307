// Runs the certified OpenID provider oidc-provider on a loopback port, prints its URL, and exits when stdin closes.
// Its sign-in page accepts any name and password. Each start creates a new signing key.
//
// It has one public client, "tiercel". Refresh tokens rotate, and the reuse of one revokes the whole grant.
// POST /mint with {"claims": {"sub": ...}, "seconds": N, "audience": A} returns an ID token without a sign-in.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { json } from "node:stream/consumers";
import { parseArgs } from "node:util";
import Provider from "oidc-provider";

const { values: flags } = parseArgs({
  options: {
    port: { type: "string", default: "0" },
    seconds: { type: "string", default: "3600" }, // the lifetime of ID tokens from a sign-in or a refresh
    cert: { type: "string" },
    key: { type: "string" },
    dashboard: { type: "string" }, // the URL to return to after a sign-in, in place of that of `tiercel login`
  },
});
console.info = console.error; // the provider's notices must not mix with the URL

const server = flags.cert
  ? https.createServer({ cert: readFileSync(flags.cert), key: readFileSync(flags.key) })
  : http.createServer();
await once(server.listen(Number(flags.port), "127.0.0.1"), "listening");
const url = `${flags.cert ? "https" : "http"}://127.0.0.1:${server.address().port}`;

const provider = new Provider(url, {
  clients: [
    {
      client_id: "tiercel",
      // A native client may use any port in its redirect URIs, but no HTTPS on loopback.
      application_type: flags.dashboard ? "web" : "native",
      token_endpoint_auth_method: "none",
      redirect_uris: [flags.dashboard ?? "http://127.0.0.1/callback"],
      grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
    },
  ],
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  cookies: { keys: [randomUUID()] },
  features: { deviceFlow: { enabled: true }, revocation: { enabled: true } },
  ttl: { IdToken: Number(flags.seconds) },
  claims: { email: ["email", "email_verified"], profile: ["name"] },
  conformIdTokenClaims: false, // puts the claims of the scopes into the ID token, as most providers do
  clientBasedCORS: (_, origin) => new URL(origin).hostname === "127.0.0.1",
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, name: sub, email: `${sub}@example.com`, email_verified: true }),
  }),
});

provider.use(async (ctx, next) => {
  await next();
  // The provider's pages would load a font from the internet.
  if (typeof ctx.body === "string") ctx.body = ctx.body.replace(/@import url\(.*\);/, "");
});
provider.use(async (ctx, next) => {
  if (ctx.path !== "/mint") return next();
  const { claims, seconds, audience = "tiercel" } = await json(ctx.req);
  const client = Object.create(await provider.Client.find("tiercel"), { clientId: { value: audience } });
  const token = new provider.IdToken({}, { client });
  for (const [name, value] of Object.entries(claims)) token.set(name, value);
  ctx.body = await token.issue({ use: "idtoken", expiresAt: Math.floor(Date.now() / 1000) + seconds });
});
server.on("request", provider.callback());
process.stdin.on("end", () => process.exit()).resume();
console.log(url);
