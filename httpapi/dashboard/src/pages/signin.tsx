import { call, hasCode } from "../api/client";
import { finishSignIn, leaveFor, type Issuer } from "../api/oidc";
import { useGet } from "../api/poll";
import { identity, keepToken, refusal, signOut, token } from "../api/session";
import { messageOf } from "../format";
import { Field, Icon, Notice, submitted } from "../ui";

async function signIn(secret = token.peek()) {
  if (/[^!-~]/.test(secret)) return signOut("A token has no spaces or special characters.");
  token.value = secret;
  try {
    identity.value = await call("get", "/whoami");
    keepToken(token.peek());
  } catch (error) {
    if (!hasCode(error, "unauthenticated")) signOut(messageOf(error));
  }
}

/** The cluster has rejected the account with which the user is signed in at the issuer. */
let wrongAccount = false;

/** Signs in when the page loads: with the response of an issuer, or with the tab's token. */
export async function resume() {
  try {
    const idToken = await finishSignIn();
    await signIn(idToken);
    wrongAccount = !!idToken && !identity.value;
    if (wrongAccount) signOut(`The issuer has signed you in, but the cluster has not: ${refusal.value}`);
  } catch (error) {
    signOut(messageOf(error));
  }
}

const leave = (issuer: Issuer) => leaveFor(issuer, wrongAccount).catch((error) => signOut(messageOf(error)));

export function SignIn() {
  const issuers = useGet("/sign-in", {}, 10_000).value?.issuers ?? [];
  return (
    <main class="signin">
      <form class="card" onSubmit={submitted((values) => signIn(values("token").trim()))}>
        <h1 class="brand">
          <Icon name="logo" />
          Sign in to Tiercel
        </h1>
        {!isSecureContext && (
          <Notice>This connection is not encrypted. Others on the network can read the token.</Notice>
        )}
        {refusal.value && <Notice tone="critical">{messageOf(refusal.value)}</Notice>}
        {issuers.map((issuer) => (
          <button type="button" class="primary" onClick={() => leave(issuer)}>
            Sign in with {issuer.name}
          </button>
        ))}
        <Field name="token" label="Token" secret placeholder="tiercel_…" hint="It is kept in this tab only." />
        <button class={issuers.length ? "" : "primary"}>Sign in</button>
        <p class="muted small">
          An operator makes a token with <code>tiercel access token create</code>.
        </p>
      </form>
    </main>
  );
}
