import { useGet } from "../api/poll";
import type { Schema } from "../api/types";
import { bytes, count, diskName, until } from "../format";
import { Card, DiskUsage, Noted, Table } from "../ui";
import { healthOf } from "./worker";

const forecast = (fullAt?: string | null) => fullAt && `runs out ${until(fullAt)}`;

/** A worker's own type is that of its data directory, which need not hold content. */
const typesOf = (w: Schema<"Worker">) => (w.disks.length ? w.disks.map((d) => d.disk_type) : [w.disk_type]);

function WorkersUp({ workers }: { workers: Schema<"Worker">[] }) {
  const states = workers.map(healthOf);
  if (!workers.length || states.includes("unknown")) return <>–</>;
  const up = states.filter((state) => state === "healthy").length;
  const text = `${count(up)} of ${count(workers.length)}`;
  return up < workers.length ? <span class={`badge ${up ? "warning" : "critical"}`}>{text}</span> : <>{text}</>;
}

/** The status has no capacity for workers that are decommissioned, so their disk types come from the worker list. */
export function Capacity({ status }: { status: Schema<"ClusterStatus"> }) {
  const workers = useGet("/cluster/workers", {}, 5000).value?.workers.filter((w) => w.state !== "left") ?? [];
  const capacity = status.capacity?.by_disk_type ?? {};
  const types = new Set([...Object.keys(capacity), ...workers.flatMap(typesOf)]);
  const rows = [...types]
    .filter(Boolean)
    .sort()
    .map((type) => ({ type, disks: capacity[type] }));
  return (
    <Card title="Capacity" about="Disk space by disk type, including all copies">
      <Table
        label="Disk types"
        empty="Capacity is currently unknown."
        rows={rows}
        columns={[
          ["Disk type", ({ type }) => diskName(type)],
          ["Workers up", ({ type }) => <WorkersUp workers={workers.filter((w) => typesOf(w).includes(type))} />],
          ["Space used", ({ disks }) => (disks ? <DiskUsage of={disks} /> : "–")],
          [
            "Free",
            ({ disks }) => <Noted note={forecast(disks?.forecast_full_at)}>{bytes(disks?.free_bytes)}</Noted>,
            "number",
          ],
        ]}
      />
    </Card>
  );
}
