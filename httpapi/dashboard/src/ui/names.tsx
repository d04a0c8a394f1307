// People know a worker by its host, but the API identifies it by id.
import { signal } from "@preact/signals";
import { call } from "../api/client";
import { usePoll } from "../api/poll";
import { may } from "../api/session";
import { capital } from "../format";
import { href } from "../route";

const hosts = signal(new Map<string, string>());

/** Keeps the names current. A host names its worker if it has only one, and is not itself an id. */
export function useWorkerNames() {
  async function load() {
    const workers = may.watch ? (await call("get", "/cluster/workers")).workers : [];
    const byHost = Map.groupBy(workers, ({ host }) => host);
    const named = workers.filter(({ host }) => byHost.get(host)?.length === 1 && !/[0-9a-f]{12}/.test(host));
    hosts.value = new Map(named.map((w) => [w.worker_id, w.host]));
  }
  usePoll("names", load, 60_000);
}

export function WorkerLink({ id }: { id?: string }) {
  if (!id) return <>–</>;
  if (!may.watch) return <span class="id">{id}</span>;
  const host = hosts.value.get(id);
  return (
    <a class={host ? "worker" : "worker id"} title={id} href={href("workers", { id })}>
      {host || id}
    </a>
  );
}

/** Shows a text of the node, with a link for each worker in it. Quoted commands keep their ids. */
export function Prose({ text = "" }: { text?: string }) {
  const parts = capital(text).split(/('tiercel [^']*'|\bn-[0-9a-f]{16}\b)/);
  const marked = (part: string) => (part.startsWith("'") ? <code>{part.slice(1, -1)}</code> : <WorkerLink id={part} />);
  return <p>{parts.map((part, i) => (i % 2 ? marked(part) : part))}</p>;
}
