import { useState } from "preact/hooks";
import { call } from "../api/client";
import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { bytes, count, duration, parseBytes, rate, time, words } from "../format";
import { href, param } from "../route";
import {
  Action,
  Badge,
  Bar,
  Card,
  Facts,
  Field,
  Loaded,
  Noted,
  Notices,
  Page,
  Prose,
  Table,
  WorkerLink,
  type Question,
} from "../ui";
import { Moves, Plan, started } from "./plan";

type Job = Schema<"Job">;

const active = (job: Job) => job.state === "running" || job.state === "paused";
const Limit = () => (
  <Field name="limit" label="Bandwidth limit" placeholder="50 MiB/s" hint="Empty: only the limit of the cluster." />
);

const rebalance = async (): Promise<Question> => ({
  title: "Rebalance",
  text: "Copies move from the fullest workers to the emptiest ones.",
  body: (
    <>
      <Plan of={await call("post", "/cluster/rebalance", { body: { dry_run: true } })} />
      <Limit />
    </>
  ),
  confirmLabel: "Start",
  run: (values) =>
    call("post", "/cluster/rebalance", {
      body: { bandwidth_limit_bytes_per_second: parseBytes(values("limit")) },
    }).then(started),
});

const scrub = (): Question => ({
  title: "Scrub",
  text: "Every worker reads and checks its copies. Damaged copies are repaired.",
  body: <Limit />,
  confirmLabel: "Start",
  run: (values) =>
    call("post", "/cluster/scrub", { body: { bandwidth_limit_bytes_per_second: parseBytes(values("limit")) } }).then(
      started,
    ),
});

function JobActions({ job }: { job: Job }) {
  if (!may.manage || !active(job)) return null;
  const id = job.job_id;
  const steer = (action: "pause" | "resume" | "cancel") =>
    call("post", `/cluster/jobs/{id}/${action}`, { id }).then(({ state }) => `Job ${id} is ${state}.`);
  const cancel = (): Question => ({
    title: `Cancel ${job.kind} ${id}`,
    text: "The job ends. What it has done stays done.",
    confirmLabel: "Cancel the job",
    danger: true,
    run: () => steer("cancel"),
  });
  const toggle = job.state === "paused" ? "resume" : "pause";
  return (
    <>
      <Action run={() => steer(toggle)}>{words(toggle)}</Action>
      <Action kind="danger" run={cancel}>
        Cancel
      </Action>
    </>
  );
}

function stateOf({ state, blockers, quarantined }: Job): string {
  if (state === "running" && blockers.length) return "blocked";
  return state === "done" && quarantined.length ? "incomplete" : state;
}

const workerOf = (job: Job) => job.disk_name ?? job.disk_id ?? job.subject_name ?? job.subject;
const noteOf = (job: Job) =>
  (active(job) && job.blockers[0]) || (job.cause.includes(workerOf(job)) ? "" : workerOf(job));

function Progress({ job: { progress, state } }: { job: Job }) {
  if (state === "done") return bytes(progress.done_bytes);
  return (
    <Bar share={progress.percent / 100}>
      {Math.floor(progress.percent)}% <span class="muted">of {bytes(progress.total_bytes)}</span>
    </Bar>
  );
}

export const Jobs = () => (param("id") ? <JobPage id={param("id")} /> : <AllJobs />);

function AllJobs() {
  const [filter, setFilter] = useState("");
  const matches = (job: Job) =>
    [job.kind, job.state, stateOf(job), workerOf(job)].join(" ").includes(filter.toLowerCase());
  return (
    <Page
      title="Jobs"
      about="What the cluster does in the background"
      actions={
        may.manage && (
          <>
            <Action run={scrub}>Scrub</Action>
            <Action run={rebalance}>Rebalance</Action>
          </>
        )
      }
    >
      <Card
        title="All jobs"
        actions={<Field name="filter" label="Filter" placeholder="Kind, state, worker…" changed={setFilter} />}
      >
        <Loaded of={useGet("/cluster/jobs")}>
          {({ jobs }) => (
            <Table
              label="List of jobs"
              empty={
                filter
                  ? "No job matches."
                  : "No jobs yet. Repair and compaction start by themselves when they are needed."
              }
              rows={jobs.filter(matches).sort((a, b) => Number(active(b)) - Number(active(a)))}
              rowKey={(job) => job.job_id}
              group={(job) => (active(job) ? "In progress" : "Finished")}
              columns={[
                [
                  "Job",
                  (job) => (
                    <Noted note={time(job.created_at)}>
                      <a href={href("jobs", { id: job.job_id })}>
                        {words(job.kind)} {job.job_id}
                      </a>
                    </Noted>
                  ),
                ],
                ["State", (job) => <Badge state={stateOf(job)} />],
                [
                  "Cause",
                  (job) => (
                    <Noted note={<Prose text={noteOf(job)} />}>
                      <Prose text={job.cause} />
                    </Noted>
                  ),
                  "prose",
                ],
                ["Progress", (job) => <Progress job={job} />],
                ["Time left", (job) => active(job) && duration(job.eta_seconds), "number"],
                may.manage && ["Actions", (job) => <JobActions job={job} />, "buttons"],
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function JobPage({ id }: { id: string }) {
  const polled = useGet("/cluster/jobs/{id}", { id });
  return (
    <Page title={`Job ${id}`} actions={polled.value && <JobActions job={polled.value} />}>
      <Loaded of={polled}>
        {(job) => (
          <>
            <Notices of={job.blockers} />
            <Card title={words(job.kind)} about={job.cause} actions={<Badge state={stateOf(job)} />}>
              <Facts
                of={{
                  Worker: job.subject && <WorkerLink id={job.subject} disk={job.disk_name} />,
                  Tier: job.tier,
                  Progress: <Progress job={job} />,
                  Items: `${count(job.progress.done_items)} of ${count(job.progress.total_items)}`,
                  Speed: rate(job.bytes_per_second),
                  "Own limit": rate(job.bandwidth_limit_bytes_per_second),
                  "Time left": duration(job.eta_seconds),
                  Started: time(job.created_at),
                  Ended: time(job.ended_at),
                }}
              />
            </Card>
            <Card title="Moves in progress">
              <Moves moves={job.moves} empty="No copy is moving." />
            </Card>
            <Card title="Skipped volumes">
              <Table
                label="List of skipped volumes"
                empty="The job has not skipped any volume."
                rows={job.quarantined}
                columns={[
                  ["Volume", (q) => q.volume_id],
                  ["Since", (q) => time(q.since)],
                  ["Reason", (q) => q.reason, "prose"],
                ]}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
