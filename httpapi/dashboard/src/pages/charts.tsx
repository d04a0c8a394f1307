import { useState } from "preact/hooks";
import { useGet } from "../api/poll";
import type { Schema } from "../api/types";
import { bytes, count, decimal, millis, rate } from "../format";
import { Loaded, type Content } from "../ui";
import { Chart } from "../ui/chart";

type History = Schema<"History">;
type Point = History["points"][number];
type Kind = "reads" | "writes";

const sum = (kind: Kind, field: "per_second" | "bytes_per_second" | "errors_per_second") => (p: Point) =>
  p.rest[kind][field] + p.s3[kind][field];

/** Percentiles cannot be added, so this takes the slower interface. */
const slower = (kind: Kind, field: "p50_ms" | "p99_ms" | "max_ms") => (p: Point) => {
  const known = [p.rest[kind][field], p.s3[kind][field]].filter((ms) => ms !== null);
  return known.length ? Math.max(...known) : null;
};

function Charts({ title, children }: { title: string; children: (history: History) => Content }) {
  const [range, setRange] = useState<"hour" | "day">("hour");
  return (
    <>
      <div class="heading">
        <h2>{title}</h2>
        <div class="actions">
          {(["hour", "day"] as const).map((each) => (
            <button class="quiet" aria-pressed={each === range} onClick={() => setRange(each)}>
              Last {each}
            </button>
          ))}
        </div>
      </div>
      <Loaded of={useGet("/cluster/history", { query: { range } }, 10_000)}>
        {(history) => <div class="columns">{children(history)}</div>}
      </Loaded>
    </>
  );
}

export function TrafficCharts() {
  const errors = (p: Point) => sum("reads", "errors_per_second")(p) + sum("writes", "errors_per_second")(p);
  return (
    <Charts title="Traffic of all nodes, REST and S3">
      {(history) => (
        <>
          <Chart
            title="Throughput"
            history={history}
            format={rate}
            binary
            series={{ Read: sum("reads", "bytes_per_second"), Written: sum("writes", "bytes_per_second") }}
          />
          <Chart
            title="Requests per second"
            history={history}
            format={decimal}
            series={{ Reads: sum("reads", "per_second"), Writes: sum("writes", "per_second"), Errors: errors }}
          />
          <Chart
            title="Latency, 99th percentile of the slower interface"
            history={history}
            format={millis}
            series={{ Reads: slower("reads", "p99_ms"), Writes: slower("writes", "p99_ms") }}
          />
          <Chart
            title="Stored data"
            history={history}
            format={bytes}
            binary
            series={{ "On disk": (p) => p.used_bytes, Files: (p) => p.logical_bytes }}
          />
        </>
      )}
    </Charts>
  );
}

export function FailureCharts() {
  return (
    <Charts title="Impact on the cluster">
      {(history) => (
        <>
          <Chart
            title="Write latency"
            history={history}
            format={millis}
            series={{ Maximum: slower("writes", "max_ms"), Median: slower("writes", "p50_ms") }}
          />
          <Chart
            title="Healthy workers"
            history={history}
            format={count}
            binary
            series={{ Healthy: (p) => p.healthy_workers, All: (p) => p.workers }}
          />
        </>
      )}
    </Charts>
  );
}
