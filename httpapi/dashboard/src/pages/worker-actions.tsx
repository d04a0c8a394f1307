import { call } from "../api/client";
import type { Schema } from "../api/types";
import { Action, Check, type Question } from "../ui";
import { Plan, started } from "./plan";

type Worker = Schema<"Worker">;

const drain = async ({ worker_id: id, name = id }: Worker): Promise<Question> => ({
  title: `Drain ${name}`,
  text: `The worker ${name} gets nothing new, and its copies move to other workers.`,
  body: <Plan of={await call("post", "/cluster/workers/{id}/drain", { id, query: { dry_run: true } })} />,
  confirmLabel: "Start the drain",
  danger: true,
  run: () => call("post", "/cluster/workers/{id}/drain", { id }).then(started),
});

const stopDrain = ({ worker_id: id }: Worker) =>
  call("delete", "/cluster/workers/{id}/drain", { id }).then(() => "The drain is cancelled.");

const promote = ({ worker_id, name = worker_id }: Worker): Question => ({
  title: `Make ${name} the master`,
  text: `The master hands over to ${name}. Writes wait until that is done.`,
  confirmLabel: "Promote",
  run: () => call("post", "/cluster/master/promote", { body: { worker_id } }).then(() => `${name} is the master.`),
});

const remove = ({ worker_id: id, name = id }: Worker): Question => ({
  title: `Remove ${name}`,
  text: `This permanently removes the worker ${name} from the cluster.`,
  body: <Check name="force">Even if it has the only copy of some files. Those files are lost.</Check>,
  confirmLabel: "Remove",
  danger: true,
  async run(values) {
    await call("delete", "/cluster/workers/{id}", { id, query: { force: !!values("force") } });
    return `${name} is removed.`;
  },
});

export function WorkerActions({ worker }: { worker: Worker }) {
  const { state, role, draining } = worker;
  if (state === "left") return null;
  return (
    <>
      {state === "healthy" && role !== "master" && !draining && !worker.maintenance_until && (
        <Action run={() => promote(worker)}>Promote</Action>
      )}
      {(state !== "healthy" || draining) && (
        <Action kind="danger" run={() => remove(worker)}>
          Remove
        </Action>
      )}
      <Action run={() => (draining ? stopDrain(worker) : drain(worker))}>{draining ? "Stop drain" : "Drain"}</Action>
    </>
  );
}
