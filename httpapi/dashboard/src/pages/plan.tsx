import type { Schema } from "../api/types";
import { bytes, count, duration, messageOf } from "../format";
import { Facts, Notices, Table, WorkerLink } from "../ui";

type JobOrPlan = Schema<"Job"> | Schema<"Plan">;

/** Describes the answer to a request for a job. The answer is a plan if no job was started. */
export function started(answer: JobOrPlan): string {
  const outcome = "job_id" in answer ? `Job ${answer.job_id} has started.` : "There is nothing to do.";
  return [outcome, ...answer.blockers, ...(answer.warnings ?? [])].map(messageOf).join(" ");
}

export function Plan({ of }: { of: JobOrPlan }) {
  if ("job_id" in of) return <p>Job {of.job_id} is doing this already.</p>;
  return (
    <>
      <Facts
        of={{
          Moves: count(of.plan_items),
          "To copy": bytes(of.plan_bytes),
          "Takes about": duration(of.estimate_seconds),
        }}
      />
      <Notices of={[...of.blockers, ...of.warnings]} />
      <div class="short">
        <Moves moves={of.plan} empty="No copy would move now." />
      </div>
    </>
  );
}

export function Moves({ moves, empty }: { moves: Schema<"Move">[]; empty: string }) {
  return (
    <Table
      label="List of moves"
      rows={moves}
      empty={empty}
      columns={[
        ["Volume", (m) => m.volume_id],
        ["From", (m) => <WorkerLink id={m.from} disk={m.from_disk_name} />],
        ["To", (m) => <WorkerLink id={m.to} disk={m.to_disk_name} />],
        ["Size", (m) => bytes(m.bytes), "number"],
        ["Why", (m) => m.why, "prose"],
      ]}
    />
  );
}
