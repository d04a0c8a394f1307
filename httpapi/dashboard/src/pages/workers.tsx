import { useState } from "preact/hooks";
import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { count, diskName, millis, percent, plural, words } from "../format";
import { href, param } from "../route";
import { Badge, Card, DiskUsage, Field, Loaded, Noted, Page, Table, toneOf, workerName } from "../ui";
import { Disks, hasBadDisk, hasDisks } from "./disks";
import { HostHeader, Maintenance } from "./hosts";
import { WorkerActions } from "./worker-actions";
import { healthOf, WorkerPage, WorkerState } from "./worker";

type Worker = Schema<"Worker">;

const { compare } = new Intl.Collator("en", { numeric: true });
const byPlace = (a: Worker, b: Worker) =>
  compare(a.dc, b.dc) || compare(a.rack, b.rack) || compare(a.host, b.host) || compare(workerName(a), workerName(b));
const placeOf = (w: Worker) => [w.dc, w.rack].filter(Boolean).join(" / ");
const rackOf = (w: Worker) => placeOf(w) || "No datacenter or rack set";
const stateOf = (w: Worker) =>
  w.maintenance_until
    ? "maintenance"
    : healthOf(w) !== "healthy"
      ? healthOf(w)
      : hasBadDisk(w)
        ? "disk_error"
        : w.draining
          ? "draining"
          : "healthy";

export const Workers = () => (param("id") ? <WorkerPage id={param("id")} /> : <AllWorkers />);

function AllWorkers() {
  const [filter, setFilter] = useState("");
  const matches = (w: Worker) =>
    [w.worker_id, w.name, rackOf(w), w.host, w.address, words(stateOf(w)), w.role, ...w.disks.map((d) => d.disk_type)]
      .join(" ")
      .toLowerCase()
      .includes(filter.toLowerCase());
  return (
    <Page title="Workers" about="By datacenter, rack and host">
      <Loaded of={useGet("/cluster/workers")}>
        {(list) => {
          const workers = list.workers.toSorted(byPlace);
          const members = workers.filter((w) => w.state !== "left");
          const byHost = Map.groupBy(members, (w) => w.host);
          return (
            <>
              <Racks workers={members} />
              {members.some((w) => w.maintenance_until) && <Maintenance />}
              <Card
                title="All workers"
                actions={<Field name="filter" label="Filter" placeholder="Host, rack, state…" changed={setFilter} />}
              >
                <Table
                  label="List of workers"
                  empty="No worker matches."
                  rows={workers.filter(matches)}
                  rowKey={(w) => w.worker_id}
                  group={(w) => `${rackOf(w)} / ${w.host}`}
                  groupHeader={(w) => (
                    <HostHeader host={w.host} place={placeOf(w)} workers={byHost.get(w.host) ?? []} />
                  )}
                  columns={[
                    [
                      "Worker",
                      (w) => (
                        <Noted note={<span class="id">{w.worker_id}</span>}>
                          <a href={href("workers", { id: w.worker_id })}>{workerName(w)}</a>
                        </Noted>
                      ),
                    ],
                    ["State", (w) => <WorkerState worker={w} />],
                    ["Role", (w) => (w.role === "master" ? <Badge state="master" /> : words(w.role))],
                    ["Disk", (w) => (hasDisks(w) ? plural(w.disks.length, "disk") : diskName(w.disk_type))],
                    ["Space used", (w) => <DiskUsage of={w} />],
                    ["I/O load", (w) => percent(w.silent_since ? null : w.io_load), "number"],
                    ["Latency", (w) => millis(w.silent_since ? null : w.latency_ms), "number"],
                    ["Missed beats", (w) => count(w.missed_heartbeats), "number"],
                    may.manage && ["Actions", (w) => <WorkerActions worker={w} />, "buttons"],
                  ]}
                />
              </Card>
              {members.some(hasDisks) && <Disks workers={members.filter(matches)} />}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

/** One square for each worker. Keyboards and screen readers get the same from the table. */
function Racks({ workers }: { workers: Worker[] }) {
  const states = [...Map.groupBy(workers, stateOf)];
  return (
    <Card
      title={plural(workers.length, "worker")}
      actions={states.map(([state, all]) => (
        <Badge state={state} times={all.length} />
      ))}
    >
      <div class="racks" aria-hidden="true">
        {[...Map.groupBy(workers, rackOf)].map(([rack, all]) => (
          <div key={rack}>
            <p class="muted small">{rack}</p>
            {all.map((w) => (
              <a
                class={toneOf(stateOf(w))}
                tabIndex={-1}
                href={href("workers", { id: w.worker_id })}
                title={`${workerName(w)}: ${words(stateOf(w))}`}
              />
            ))}
          </div>
        ))}
      </div>
    </Card>
  );
}
