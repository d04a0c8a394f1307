import { useRef, useState } from "preact/hooks";
import { call } from "../api/client";
import { usePoll } from "../api/poll";
import type { Schema } from "../api/types";
import { capital, millis, time } from "../format";
import { href } from "../route";
import { Badge, Card, Field, Loaded, Noted, optionsOf, Page, Prose, Table } from "../ui";
import { FailureCharts } from "./charts";

type Event = Schema<"EventList">["events"][number];

const maxEvents = 1000;

const filters: Record<string, (event: Event) => boolean> = {
  everything: () => true,
  problems: (event) => event.severity !== "info",
  elections: (event) => event.kind === "master",
  workers: (event) => event.kind === "worker",
  jobs: (event) => event.kind === "job",
};

/** Polls the newest events. After the first time it fetches only those that are new. */
function useEvents() {
  const kept = useRef<Event[]>([]);
  return usePoll("events", async () => {
    const known = kept.current;
    const after = known.at(-1)?.id;
    const list = await call("get", "/cluster/events", { query: { after, limit: maxEvents } });
    kept.current = [...known.filter(({ id }) => id <= list.newest_id), ...list.events].slice(-maxEvents);
    return { ...list, events: kept.current.toReversed() };
  });
}

export function Timeline() {
  const [filter, setFilter] = useState("everything");
  return (
    <Page title="Timeline" about="Elections, failures and changes, with their causes">
      <FailureCharts />
      <Card
        title="Events"
        about="Newest first, in your time zone"
        actions={
          <Field name="filter" label="Show" options={optionsOf(Object.keys(filters), capital)} changed={setFilter} />
        }
      >
        <Loaded of={useEvents()}>
          {({ events }) => (
            <Table
              label="List of events"
              empty="No such events."
              rows={events.filter(filters[filter]!)}
              rowKey={(e) => e.id}
              columns={[
                ["Time", (e) => time(e.at)],
                ["Severity", (e) => <Badge state={e.severity} />],
                [
                  "Event and cause",
                  (e) => (
                    <Noted note={<Prose text={e.cause} />}>
                      <Prose text={e.text} />
                    </Noted>
                  ),
                  "prose",
                ],
                ["Writes waited", (e) => e.writes_waited_ms && <b>{millis(e.writes_waited_ms)}</b>, "number"],
                ["Job", (e) => e.job_id && <a href={href("jobs", { id: e.job_id })}>{e.job_id}</a>, "number"],
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
