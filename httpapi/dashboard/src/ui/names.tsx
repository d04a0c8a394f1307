// People know a worker by its name, and links use its id.
import { computed, signal } from "@preact/signals";
import { call } from "../api/client";
import { usePoll } from "../api/poll";
import { may } from "../api/session";
import { capital } from "../format";
import { href } from "../route";

const names = signal(new Map<string, string>());
const ids = computed(() => new Map([...names.value].map(([id, name]) => [name, id])));

export const workerName = (w: { worker_id: string; name?: string }) => w.name ?? w.worker_id;

/** Keeps the names current. */
export function useWorkerNames() {
  async function load() {
    const workers = may.watch ? (await call("get", "/cluster/workers")).workers : [];
    names.value = new Map(workers.map((w) => [w.worker_id, w.name ?? ""]));
  }
  usePoll("names", load, 60_000);
}

/** Links to a worker. With the name of one of its disks, it shows that instead. */
export function WorkerLink({ id, disk }: { id?: string; disk?: string }) {
  if (!id) return <>–</>;
  if (!may.watch) return <span class="id">{id}</span>;
  const name = disk ?? names.value.get(id);
  return (
    <a class={name ? "worker" : "worker id"} title={id} href={href("workers", { id })}>
      {name || id}
    </a>
  );
}

/** Shows a text of the node, with a link for each worker in it, except in quoted commands. */
export function Prose({ text = "" }: { text?: string }) {
  const marked = (part: string, i: number) => {
    if (part.startsWith("'tiercel ")) return <code>{part.slice(1, -1)}</code>;
    const id = /^n-[0-9a-f]{16}$/.test(part) ? part : part && ids.value.get(part);
    return id ? <WorkerLink id={id} /> : i === 1 ? capital(part) : part;
  };
  return <p>{text.split(/('tiercel [^']*'|\w(?:[\w.@-]*\w)?)/).map(marked)}</p>;
}
