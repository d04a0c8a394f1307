import { call } from "../api/client";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { count, diskName, duration, percent } from "../format";
import { Action, Badge, Card, Check, DiskUsage, Noted, Table, workerName, type Question } from "../ui";
import { Plan, started } from "./plan";

type Worker = Schema<"Worker">;
type Disk = Schema<"Disk"> & { worker: Worker };

/** Reports whether a worker has other disks than its data directory. */
export const hasDisks = (w: Worker) => w.disks.some((d) => d.disk_id !== w.worker_id);

export const hasBadDisk = (w: Worker) =>
  !!w.disk_error || w.disks.some((d) => d.state === "failed" || d.state === "missing");

const nameOf = (d: Disk) => `${workerName(d.worker)}:${d.path}`;

export function stateOf({ state, worker }: Disk) {
  if (worker.state === "unreachable" || worker.state === "decommissioned") return "offline";
  return state === "healthy" && (worker.silent_since || worker.role === "unknown") ? "unknown" : state;
}

const drain = async (d: Disk): Promise<Question> => ({
  title: `Drain ${nameOf(d)}`,
  text: "The disk gets no new data, and its copies move to other disks.",
  body: <Plan of={await call("post", "/cluster/disks/{id}/drain", { id: d.disk_id, query: { dry_run: true } })} />,
  confirmLabel: "Start the drain",
  danger: true,
  run: () => call("post", "/cluster/disks/{id}/drain", { id: d.disk_id }).then(started),
});

const stopDrain = (d: Disk) =>
  call("delete", "/cluster/disks/{id}/drain", { id: d.disk_id }).then(() => "The drain is cancelled.");

const remove = (d: Disk): Question => ({
  title: `Remove ${nameOf(d)}`,
  text: "This permanently removes the disk. To replace it instead, mount an empty file system at its path.",
  body: <Check name="force">Even if it has the only copy of some files. Those files are lost.</Check>,
  confirmLabel: "Remove",
  danger: true,
  async run(values) {
    await call("delete", "/cluster/disks/{id}", { id: d.disk_id, query: { force: !!values("force") } });
    return `${nameOf(d)} is removed.`;
  },
});

function DiskActions({ disk }: { disk: Disk }) {
  if (disk.state === "healthy" || disk.state === "slow") return <Action run={() => drain(disk)}>Drain</Action>;
  return (
    <>
      <Action kind="danger" run={() => remove(disk)}>
        Remove
      </Action>
      {disk.state === "draining" && !disk.worker.draining && <Action run={() => stopDrain(disk)}>Stop drain</Action>}
    </>
  );
}

/** The disks of the workers, under their hosts. */
export function Disks({ workers }: { workers: Worker[] }) {
  return (
    <Card title="Disks">
      <Table
        label="List of disks"
        rows={workers.flatMap((worker) => worker.disks.map((d) => ({ ...d, worker })))}
        rowKey={(d) => d.disk_id}
        group={(d) => d.worker.host}
        columns={[
          ["Disk", (d) => <Noted note={<span class="id">{d.disk_id}</span>}>{nameOf(d)}</Noted>],
          [
            "State",
            (d) => (
              <Noted note={d.cause}>
                <Badge state={stateOf(d)} />
              </Noted>
            ),
            "prose",
          ],
          ["Type", (d) => diskName(d.disk_type)],
          ["Space used", (d) => <DiskUsage of={d} />],
          ["Volumes", (d) => count(d.volumes), "number"],
          ["I/O load", (d) => percent(d.worker.silent_since ? null : d.io_load), "number"],
          ["Oldest check", (d) => duration(d.oldest_check_seconds), "number"],
          may.manage && ["Actions", (d) => <DiskActions disk={d} />, "buttons"],
        ]}
      />
    </Card>
  );
}
