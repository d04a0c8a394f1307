import { signal } from "@preact/signals";
import type { Schema } from "./types";

export const token = signal(sessionStorage.getItem("token") ?? "");

/** Who is signed in. null: nobody. undefined: the node has not said yet. */
export const identity = signal<Schema<"Identity"> | null>();

/** Why the last token was refused. */
export const refusal = signal("");

export function signOut(reason = "") {
  sessionStorage.removeItem("token");
  token.value = "";
  identity.value = null;
  refusal.value = reason;
}

/** What the token allows. This only hides controls; the node decides. */
export const may = {
  get watch() {
    return identity.value?.tenant === null;
  },
  get write() {
    return identity.value?.role !== "read-only";
  },
  get manage() {
    return this.watch && identity.value?.role === "admin";
  },
};
