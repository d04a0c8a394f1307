// The address of a view is #/page?key=value, so it can be bookmarked and shared.
import { signal } from "@preact/signals";
import { queryText } from "./api/client";
import { identity, may } from "./api/session";

function read() {
  const [, page = "", query = ""] = /^#\/(\w*)(.*)/.exec(location.hash) ?? [];
  return { page, query: new URLSearchParams(query) };
}

export const route = signal(read());
addEventListener("hashchange", () => (route.value = read()));

export const param = (name: string) => route.value.query.get(name) ?? "";
export const href = (page: string, query?: object) => `#/${page}${queryText(query)}`;
export const go = (page: string, query?: object) => void (location.hash = href(page, query));

/** The tenant whose files are shown. Only an admin of the cluster can choose it. */
export const currentTenant = () => (may.manage && param("tenant")) || identity.value?.tenant || "default";
