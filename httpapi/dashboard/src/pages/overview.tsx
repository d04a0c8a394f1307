import { call } from "../api/client";
import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { bytes, count, messageOf, plural, time, until } from "../format";
import { Action, Badge, Card, Icon, Loaded, Page, Prose, Stat, WorkerLink, type Question } from "../ui";
import { Capacity } from "./capacity";
import { TrafficCharts } from "./charts";
import { Keys, Schemes } from "./encoding";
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
            {status.encoding && <Schemes of={status.encoding} />}
            {status.encryption && <Keys of={status.encryption} />}
          </>
        )}
      </Loaded>
      <TrafficCharts />
    </Page>
  );
}

function sentence({ state, workers, replication, warnings }: Status): string {
  if (state === "no_master") return "The cluster has no master and cannot accept writes.";
  if (state === "read_only") return "The cluster is read-only: it serves reads and rejects writes.";
  const debt = Object.values(replication?.debt_bytes ?? {}).reduce((a, b) => a + b, 0);
  const facts = [];
  // A worker is silent long before its missed heartbeats change its state.
  if (workers?.healthy === workers?.total && warnings.some((w) => w.code === "workers_silent"))
    facts.push("some workers are not responding");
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
        <strong>{stale ? "The current state of the cluster is unknown." : sentence(status)}</strong>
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
            {w.command && !w.text.includes(w.command) && <code>{w.command}</code>}
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Figures({ status: { files, capacity, encoding } }: { status: Status }) {
  const fullAt = capacity?.forecast_full_at;
  // The sizes of the files are no basis: copies and releases share their content, which is stored once.
  const sum = (key: "disk_bytes" | "content_bytes") => encoding?.schemes.reduce((n, s) => n + s[key], 0) ?? 0;
  const factor = sum("content_bytes") && sum("disk_bytes") / sum("content_bytes");
  return (
    <div class="stats">
      <Stat label="Size of all files" value={bytes(files?.logical_bytes)}>
        {files && `in ${plural(files.count, "file")}`}
      </Stat>
      <Stat label="Size on disk" value={bytes(files?.raw_bytes)}>
        {factor > 0 && `live content takes ${factor.toFixed(2)} times its size`}
      </Stat>
      <Stat label="Free disk space" value={bytes(capacity?.free_bytes)}>
        {capacity && `of ${bytes(capacity.total_bytes)} in total`}
      </Stat>
      <Stat label="Disks expected to fill" value={fullAt ? until(fullAt) : "No forecast"}>
        {fullAt ? "at the last day's growth rate" : "no steady growth measured yet"}
      </Stat>
    </div>
  );
}
