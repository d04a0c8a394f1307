// People know a worker by its name, and links use its id.
import { signal } from "@preact/signals";
import { call } from "../api/client";
import { usePoll } from "../api/poll";
import { may } from "../api/session";
import { capital } from "../format";
import { href } from "../route";

const names = signal(new Map<string, string>());

export const workerName = (w: { worker_id: string; name?: string }) => w.name ?? w.worker_id;

/** Keeps the names current. */
export function useWorkerNames() {
  async function load() {
    const workers = may.watch ? (await call("get", "/cluster/workers")).workers : [];
    names.value = new Map(workers.map((w) => [w.worker_id, w.name ?? ""]));
  }
  usePoll("names", load, 60_000);
}

export function WorkerLink({ id }: { id?: string }) {
  if (!id) return <>–</>;
  if (!may.watch) return <span class="id">{id}</span>;
  const name = names.value.get(id);
  return (
    <a class={name ? "worker" : "worker id"} title={id} href={href("workers", { id })}>
      {name || id}
    </a>
  );
}

/** Shows a text of the node, with a link for each worker in it. Quoted commands keep their ids. */
export function Prose({ text = "" }: { text?: string }) {
  const parts = capital(text).split(/('tiercel [^']*'|\bn-[0-9a-f]{16}\b)/);
  const marked = (part: string) => (part.startsWith("'") ? <code>{part.slice(1, -1)}</code> : <WorkerLink id={part} />);
  return <p>{parts.map((part, i) => (i % 2 ? marked(part) : part))}</p>;
}
