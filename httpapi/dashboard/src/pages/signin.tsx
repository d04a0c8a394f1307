import { call, hasCode } from "../api/client";
import { identity, refusal, signOut, token } from "../api/session";
import { messageOf } from "../format";
import { Field, Icon, Notice, submitted } from "../ui";

export async function signIn(secret = token.peek()) {
  if (/[^!-~]/.test(secret)) return signOut("A token has no spaces or special characters.");
  token.value = secret;
  try {
    identity.value = await call("get", "/whoami");
    sessionStorage.setItem("token", secret);
  } catch (error) {
    if (!hasCode(error, "unauthenticated")) signOut(messageOf(error));
  }
}

export function SignIn() {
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
        <Field name="token" label="Token" secret placeholder="tiercel_…" hint="It is kept in this tab only." />
        {refusal.value && <Notice tone="critical">{messageOf(refusal.value)}</Notice>}
        <button class="primary">Sign in</button>
        <p class="muted small">
          An operator makes a token with <code>tiercel token create</code>.
        </p>
      </form>
    </main>
  );
}
