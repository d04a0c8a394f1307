import { call } from "../api/client";
import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { bytes, count, diskName, messageOf, plural, time, until } from "../format";
import {
  Action,
  Badge,
  Card,
  DiskUsage,
  Icon,
  Loaded,
  Page,
  Prose,
  Stat,
  Table,
  WorkerLink,
  type Question,
} from "../ui";
import { TrafficCharts } from "./charts";
import { Redundancy } from "./redundancy";

type Status = Schema<"ClusterStatus">;

export function Overview() {
  const polled = useGet("/cluster/status");
  return (
    <Page title="Overview" about={polled.value?.cluster_id && `Cluster ${polled.value.cluster_id}`}>
      <Loaded of={polled}>
        {(status) => (
          <>
            <Verdict status={status} stale={!!polled.error} />
            {status.warnings.length > 0 && <Warnings status={status} />}
            <Figures status={status} />
            <div class="columns">
              <Capacity status={status} />
              <Redundancy />
            </div>
          </>
        )}
      </Loaded>
      <TrafficCharts />
    </Page>
  );
}

function sentence({ state, workers, replication, warnings }: Status): string {
  if (state === "no_master") return "The cluster has no master and takes no writes.";
  if (state === "read_only") return "The cluster is read-only: it serves reads and refuses writes.";
  const debt = Object.values(replication?.debt_bytes ?? {}).reduce((a, b) => a + b, 0);
  const facts = [];
  // A worker is silent long before its missed heartbeats change its state.
  if (workers?.healthy === workers?.total && warnings.some((w) => w.code === "workers_silent"))
    facts.push("not all workers answer");
  else if (workers?.healthy != null)
    facts.push(`${count(workers.healthy)} of ${plural(workers.total, "worker is", "workers are")} up`);
  if (debt) facts.push(`${bytes(debt)} of copies are missing`);
  return `The cluster is ${state}${facts.length ? ": " : ""}${facts.join(", and ")}.`;
}

function Verdict({ status, stale }: { status: Status; stale: boolean }) {
  const { state, master, epoch } = status;
  const tone = stale || state === "degraded" ? "warning" : state === "healthy" ? "good" : "critical";
  return (
    <div class={`verdict ${tone}`}>
      <Icon name={tone} />
      <div>
        <strong>{stale ? "The present state of the cluster is not known." : sentence(status)}</strong>
        {state === "no_master" ? (
          <p>A master is elected as soon as a majority of the voters can reach each other.</p>
        ) : (
          master && (
            <p>
              Master <WorkerLink id={master.worker_id} /> since {time(master.since)}, epoch {epoch}
            </p>
          )
        )}
      </div>
    </div>
  );
}

const releaseBrake = (moving: number): Question => ({
  title: "Release the storm brake",
  text: `Repair will copy ${bytes(moving)}. Release the brake only if the missing workers will not return soon.`,
  confirmLabel: "Release",
  danger: true,
  run: () => call("post", "/cluster/storm-brake/release").then(() => "The storm brake is released."),
});

function Warnings({ status: { warnings, storm_brake: brake } }: { status: Status }) {
  return (
    <Card
      title="Warnings"
      actions={
        may.manage &&
        brake?.engaged && <Action run={() => releaseBrake(brake.would_move_bytes)}>Release the brake</Action>
      }
    >
      <ul class="warnings">
        {warnings.map((w) => (
          <li>
            <span>
              <Badge state={w.severity} />
            </span>
            <Prose text={messageOf(w.text)} />
            {w.command && <code>{w.command}</code>}
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Figures({ status: { files, capacity } }: { status: Status }) {
  const fullAt = capacity?.forecast_full_at;
  const factor = files?.logical_bytes ? files.raw_bytes / files.logical_bytes : 0;
  return (
    <div class="stats">
      <Stat label="Content (logical)" value={bytes(files?.logical_bytes)}>
        {files && `in ${plural(files.count, "file")}`}
      </Stat>
      <Stat label="With copies (raw)" value={bytes(files?.raw_bytes)}>
        {factor > 0 && `${factor.toFixed(1)} times the content`}
      </Stat>
      <Stat label="Free (raw)" value={bytes(capacity?.free_bytes)}>
        {capacity && `on disks of ${bytes(capacity.total_bytes)}`}
      </Stat>
      <Stat label="Full" value={fullAt ? until(fullAt) : "No forecast"}>
        {fullAt ? "at the growth of the last day" : "it needs a history of growth"}
      </Stat>
    </div>
  );
}

function Capacity({ status }: { status: Status }) {
  return (
    <Card title="Capacity" about="Raw bytes by disk type">
      <Table
        label="Disk types"
        empty="Not known at the moment."
        rows={Object.entries(status.capacity?.by_disk_type ?? {})}
        columns={[
          ["Disks", ([type]) => diskName(type)],
          ["Used of usable", ([, disks]) => <DiskUsage of={disks} />],
          ["Free", ([, disks]) => bytes(disks.free_bytes), "number"],
          ["Full", ([, disks]) => until(disks.forecast_full_at), "number"],
        ]}
      />
    </Card>
  );
}
