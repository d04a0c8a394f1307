import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { call } from "./client";
import type { Request, Route } from "./types";

const overdueMs = 6000;
const changes = signal(0);

/** Refreshes all polled data immediately. */
export const refresh = () => void changes.value++;

/** The last answer with its time. If there is an error, too, the answer is stale. */
export interface Polled<T> {
  value?: T;
  at?: number;
  error?: unknown;
}

/** Calls load while the page is visible, one call at a time. Another key discards the last answer. */
export function usePoll<T>(key: string, load: () => Promise<T>, everyMs = 2000): Polled<T> {
  const [state, setState] = useState<Polled<T> & { key?: string }>({});
  useEffect(() => {
    let ended = false;
    let timer = 0;
    const fail = (error: unknown) => setState((old) => ({ ...(old.key === key && old), key, error }));
    async function poll() {
      if (ended) return;
      if (document.hidden) return document.addEventListener("visibilitychange", poll, { once: true });
      timer = setTimeout(fail, overdueMs, "The node has not answered yet.");
      let pauseMs = everyMs;
      try {
        const value = await load();
        if (!ended) setState({ key, value, at: Date.now() });
      } catch (error) {
        if (!ended) fail(error);
        pauseMs = 2000;
      }
      clearTimeout(timer);
      timer = setTimeout(poll, pauseMs);
    }
    void poll();
    return () => {
      ended = true;
      clearTimeout(timer);
    };
  }, [key, changes.value]);
  return state.key === key ? state : {};
}

export function useGet<R extends Route>(route: R, request: Request<"get", R> = {}, everyMs?: number) {
  return usePoll(JSON.stringify([route, request]), () => call("get", route, request), everyMs);
}
