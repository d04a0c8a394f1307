import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { bytes, diskName, millis, percent, tierName, time, words } from "../format";
import { Badge, Card, DiskUsage, Facts, Loaded, Notice, Page, Table } from "../ui";
import { Disks, hasBadDisk, hasDisks } from "./disks";
import { WorkerActions } from "./worker-actions";

/** The logged state stays "healthy" during the first missed heartbeats, and while no master counts them. */
export function healthOf({ state, role, missed_heartbeats }: Schema<"Worker">): string {
  if (state !== "healthy") return state;
  return role === "unknown" ? "unknown" : missed_heartbeats > 0 ? "silent" : state;
}

export function WorkerState({ worker }: { worker: Schema<"Worker"> }) {
  return (
    <span class="actions">
      <Badge state={healthOf(worker)} />
      {worker.maintenance_until && <Badge state="maintenance" />}
      {worker.draining && <Badge state="draining" />}
      {hasBadDisk(worker) && <Badge state="disk_error" />}
    </span>
  );
}

export function WorkerPage({ id }: { id: string }) {
  const polled = useGet("/cluster/workers/{id}", { id });
  return (
    <Page
      title={`Worker ${polled.value?.name ?? id}`}
      actions={may.manage && polled.value && <WorkerActions worker={polled.value} />}
    >
      <Loaded of={polled}>
        {(w) => (
          <>
            {w.disk_error && <Notice tone="critical">The disk does not accept new data: {w.disk_error}</Notice>}
            <Card title="Details" actions={<WorkerState worker={w} />}>
              <Facts
                of={{
                  ID: w.worker_id,
                  Datacenter: w.dc,
                  Rack: w.rack,
                  Host: w.host,
                  Role: words(w.role),
                  "Master election rank": w.candidate_rank,
                  "RPC address": w.address,
                  "HTTP address": w.http_address,
                  Version: w.version,
                  [hasDisks(w) ? "All disks" : `Disk (${diskName(w.disk_type)})`]: <DiskUsage of={w} />,
                  Free: bytes(w.free_bytes),
                  "I/O load": percent(w.silent_since ? null : w.io_load),
                  Latency: millis(w.silent_since ? null : w.latency_ms),
                  "Replication lag": bytes(w.lag_bytes),
                  "Last heartbeat": time(w.last_heartbeat_at),
                  "Missed heartbeats": w.missed_heartbeats,
                }}
              />
            </Card>
            {hasDisks(w) && <Disks workers={[w]} />}
            <Card title="State changes">
              <Table
                label="List of changes"
                empty="The current master has seen no state change."
                rows={w.transitions?.toReversed() ?? []}
                columns={[
                  ["Time", (t) => time(t.at)],
                  ["From", (t) => words(t.from)],
                  ["To", (t) => <Badge state={t.to} />],
                  ["Cause", (t) => t.cause, "prose"],
                ]}
              />
            </Card>
            <Card title="Volumes">
              <Table
                label="List of volumes"
                empty="This worker holds no volume."
                rows={w.volume_list ?? []}
                columns={[
                  ["Volume", (v) => v.volume_id],
                  hasDisks(w) && ["Disk", (v) => w.disks.find((d) => d.disk_id === v.disk_id)?.path],
                  ["Tier", (v) => tierName(v.tier)],
                  ["State", (v) => words(v.state) + (v.primary ? ", primary" : "")],
                  ["Verified", (v) => (v.verified ? "Yes" : "No")],
                  ["Live data", (v) => bytes(v.live_bytes), "number"],
                  ["Size", (v) => bytes(v.total_bytes), "number"],
                ]}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
