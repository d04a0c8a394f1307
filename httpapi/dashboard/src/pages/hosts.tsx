import { call } from "../api/client";
import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { messageOf, plural, time } from "../format";
import { Action, Badge, Card, Field, Loaded, Notice, Notices, Table, type Question } from "../ui";
import { Plan } from "./plan";

const periods: [seconds: string, label: string][] = [
  ["1800", "30 minutes"],
  ["7200", "2 hours"],
  ["28800", "8 hours"],
  ["86400", "1 day"],
];

async function startMaintenance(id: string): Promise<Question> {
  const send = (body: Schema<"MaintenanceRequest">) => call("post", "/cluster/hosts/{id}/maintenance", { id, body });
  const { blockers, warnings, until } = await send({ duration_seconds: 1, dry_run: true });
  const force = blockers.length > 0;
  return {
    title: `Maintenance of ${id}`,
    text: "The master and the open volumes move away from this host. While it is down, repair of its data is postponed.",
    body: (
      <>
        {force && (
          <Notice tone="critical">
            <b>It is not safe to stop this host.</b> {blockers.map(messageOf).join(" ")}
          </Notice>
        )}
        <Notices of={warnings} />
        <Field name="period" label="Ends in" options={periods} />
      </>
    ),
    confirmLabel: until ? "Set the time" : force ? "Start anyway" : "Start maintenance",
    danger: force,
    run: (values) =>
      send({ duration_seconds: Number(values("period")), force }).then(
        () => `${id} is in maintenance. Stop it only when it is shown as safe to stop.`,
      ),
  };
}

const endMaintenance = (id: string): Question => ({
  title: `End the maintenance of ${id}`,
  text: "The host takes new data again. The data of workers that are still down is copied elsewhere.",
  confirmLabel: "End maintenance",
  run: () => call("delete", "/cluster/hosts/{id}/maintenance", { id }).then(() => `${id} is out of maintenance.`),
});

async function drain(id: string): Promise<Question> {
  const plan = await call("post", "/cluster/hosts/{id}/drain", { id, query: { dry_run: true } });
  return {
    title: `Drain the host ${id}`,
    text: "Its workers get nothing new, and their copies move to other hosts.",
    body: "plan" in plan && <Plan of={plan} />,
    confirmLabel: "Start the drain",
    danger: true,
    run: () => call("post", "/cluster/hosts/{id}/drain", { id }).then(() => `The drain of ${id} has started.`),
  };
}

const stopDrain = (id: string) =>
  call("delete", "/cluster/hosts/{id}/drain", { id }).then(() => "The drain is cancelled.");

/** The line above the workers of a host. workers excludes those that have left. */
export function HostHeader({ host, place, workers }: { host: string; place: string; workers: Schema<"Worker">[] }) {
  const draining = workers.every((w) => w.draining);
  return (
    <div class="host">
      {host}
      <span class="muted">{[place, plural(workers.length, "worker")].filter(Boolean).join(" · ")}</span>
      {may.manage && workers.some((w) => !w.maintenance_until) && (
        <Action run={() => startMaintenance(host)}>Maintenance</Action>
      )}
      {may.manage && workers.length > 1 && (
        <Action run={() => (draining ? stopDrain(host) : drain(host))}>
          {draining ? "Stop host drain" : "Drain host"}
        </Action>
      )}
    </div>
  );
}

function stateOf({ workers_up, safe_to_stop, blockers }: Schema<"Maintenance">) {
  if (blockers.length) return "unsafe";
  if (!workers_up) return "down";
  return safe_to_stop ? "safe_to_stop" : "preparing";
}

export function Maintenance() {
  return (
    <Card title="Hosts in maintenance">
      <Loaded of={useGet("/cluster/maintenance")}>
        {({ hosts }) => (
          <Table
            label="List of hosts in maintenance"
            rows={hosts}
            rowKey={(m) => m.host}
            columns={[
              ["Host", (m) => m.host],
              ["State", (m) => <Badge state={stateOf(m)} />],
              ["Workers up", (m) => `${m.workers_up} of ${m.workers}`],
              ["Until", (m) => time(m.until)],
              ["Notes", (m) => [...m.blockers, ...m.pending, ...m.warnings].map(messageOf).join(" "), "prose"],
              may.manage && [
                "Actions",
                (m) => (
                  <>
                    <Action run={() => startMaintenance(m.host)}>Extend</Action>
                    <Action run={() => endMaintenance(m.host)}>End</Action>
                  </>
                ),
                "buttons",
              ],
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
