import { signal } from "@preact/signals";
import type { Schema } from "./types";

export const token = signal(sessionStorage.getItem("token") ?? "");

/** Who is signed in. null: nobody. undefined: the node has not said yet. */
export const identity = signal<Schema<"Identity"> | null>();

/** Why the last token was refused. */
export const refusal = signal("");

export function keepToken(secret: string) {
  token.value = secret;
  sessionStorage.setItem("token", secret);
}

export function signOut(reason = "") {
  sessionStorage.removeItem("token");
  token.value = "";
  identity.value = null;
  refusal.value = reason;
}

const holdsAny = (...actions: Schema<"Grant">["actions"]) =>
  identity.value?.grants.some((grant) => grant.actions.some((action) => actions.includes(action))) ?? false;

/** What the token allows on some path. This only hides controls; the node decides. */
export const may = {
  at: (path: string, action: Schema<"Grant">["actions"][number]) =>
    identity.value?.grants.some((grant) => path.startsWith(grant.prefix) && grant.actions.includes(action)) ?? false,
  get watch() {
    return holdsAny("monitor");
  },
  get write() {
    return holdsAny("write", "delete", "publish", "configure");
  },
  get admin() {
    return holdsAny("admin");
  },
  get manage() {
    return holdsAny("manage");
  },
};
