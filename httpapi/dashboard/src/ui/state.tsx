import { hasCode } from "../api/client";
import type { Polled } from "../api/poll";
import type { Schema } from "../api/types";
import { bytes, count, messageOf, time, words } from "../format";
import { Empty, type Content } from "./layout";

const states = {
  good: ["healthy", "done", "active", "in_sync", "chosen", "current", "enabled", "complete", "stored", "safe_to_stop"],
  info: ["info", "running", "master", "syncing", "copying", "comparing", "switching", "draining", "maintenance"],
  warning: [
    "warning",
    "degraded",
    "silent",
    "slow",
    "paused",
    "held",
    "conflict",
    "refused",
    "blocked",
    "suspended",
    "incomplete",
    "preparing",
  ],
  critical: [
    "critical",
    "unreachable",
    "decommissioned",
    "no_master",
    "read_only",
    "expired",
    "disconnected",
    "lost",
    "stranded",
    "damaged",
    "over_quota",
    "failed",
    "missing",
    "offline",
    "disk_error",
    "unsafe",
  ],
};

export const toneOf = (state: string) => Object.entries(states).find(([, all]) => all.includes(state))?.[0] ?? "plain";

export const Badge = ({ state, times }: { state: string; times?: number }) => (
  <span class={`badge ${toneOf(state)}`}>{words(times ? `${count(times)} ${state}` : state)}</span>
);

export function Notice({ tone = "warning", children }: { tone?: keyof typeof states; children: Content }) {
  return (
    <div class={`notice ${tone}`} role={tone === "critical" ? "alert" : "status"}>
      {children}
    </div>
  );
}

export function Notices({ of = [] }: { of?: string[] }) {
  return (
    of.length > 0 && (
      <Notice>
        {of.map((text) => (
          <p>{messageOf(text)}</p>
        ))}
      </Notice>
    )
  );
}

/** A progress bar with a text label. */
export function Bar({ share, tone = "info", children }: { share: number; tone?: string; children: Content }) {
  return (
    <div class="bar">
      {children}
      <div class={tone}>
        <i style={{ width: `${Math.min(100, share * 100)}%` }} />
      </div>
    </div>
  );
}

export function Usage({ used, total }: { used?: number | null; total?: number | null }) {
  if (used == null || !total) return <>{bytes(used)}</>;
  const share = used / total;
  return (
    <Bar share={share} tone={share >= 0.95 ? "critical" : share >= 0.8 ? "warning" : "info"}>
      {bytes(used)} <span class="muted">of {bytes(total)}</span>
    </Bar>
  );
}

/** Other programs may fill a disk, too. So the bar compares with what Tiercel can use, not with the disk's size. */
export function DiskUsage({ of: { used_bytes: used, free_bytes: free } }: { of: Schema<"WorkerReport"> }) {
  return <Usage used={used} total={used === null || free === null ? null : used + free} />;
}

/** Shows a polled answer, or says that it is loading, has failed or is stale. */
export function Loaded<T extends object>({ of, children }: { of: Polled<T>; children: (value: T) => Content }) {
  const { value, error, at } = of;
  const problem = hasCode(error, "no_master") ? "This needs a master, and the cluster has none." : messageOf(error);
  if (!value || hasCode(error, "not_found")) return error ? <Notice>{problem}</Notice> : <Empty>Loading…</Empty>;
  const unchecked = "unchecked" in value && value.unchecked === true;
  return (
    <>
      {error ? (
        <Notice>
          <b>Out of date.</b> {problem} Last updated {time(at)}.
        </Notice>
      ) : (
        unchecked && (
          <Notice>
            <b>Not confirmed by a master.</b> Showing this node's last known state.
          </Notice>
        )
      )}
      <div class={error ? "stack stale" : "stack"}>{children(value)}</div>
    </>
  );
}
