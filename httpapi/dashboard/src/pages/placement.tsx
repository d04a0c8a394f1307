import { call } from "../api/client";
import { usePoll } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { bytes, parseBytes, percent, tierName, words } from "../format";
import { currentTenant, go, param } from "../route";
import {
  Badge,
  Bar,
  Card,
  Empty,
  Facts,
  Field,
  Loaded,
  Noted,
  Page,
  Prose,
  submitted,
  Table,
  tierOptions,
  WorkerLink,
  type Column,
} from "../ui";
import { encodingFacts, schemeOf, storedAs } from "./encoding";

type Explanation = Schema<"Explanation">;

const terms = [
  ["free_capacity", "Free space"],
  ["disk_type", "Disk type"],
  ["io_load", "Low load"],
  ["latency", "Low latency"],
] as const;

export function Placement() {
  const explain = submitted((values) =>
    go("placement", Object.fromEntries(["tenant", "path", "size", "tier"].map((name) => [name, values(name)]))),
  );
  return (
    <Page title="Why is it here" about="Where a file is, where a new one would go, and why">
      <form class="card toolbar" onSubmit={explain}>
        {may.manage && <Field name="tenant" label="Tenant" value={currentTenant()} />}
        <Field name="path" label="Path" value={param("path")} placeholder="/models/weights.bin" />
        <Field name="size" label="Planned size" value={param("size")} placeholder="10 GiB" />
        <Field name="tier" label="Tier" value={param("tier")} options={[["", "By the path"], ...tierOptions]} />
        <button class="primary">Explain</button>
      </form>
      {param("path") || param("tier") ? <Explained /> : <Empty>Enter the path of a file. It need not exist yet.</Empty>}
    </Page>
  );
}

function Explained() {
  const load = () =>
    call("get", "/cluster/placement/explain", {
      tenant: currentTenant(),
      query: {
        path: param("path"),
        size: parseBytes(param("size")),
        tier: (Number(param("tier")) || undefined) as Schema<"Tier"> | undefined,
      },
    });
  return (
    <Loaded of={usePoll("explanation", load, 10_000)}>
      {(e) => (
        <>
          {e.current && (
            <Card title="Where it is">
              <Facts
                of={{
                  Size: bytes(e.current.size_bytes),
                  Version: e.current.version,
                  Tier: <Noted note={e.current.tier_reason}>{tierName(e.current.tier)}</Noted>,
                  ...encodingFacts(e.current.encoding),
                }}
              />
              <Volumes label="Volumes of the file" volumes={e.current.volumes} />
            </Card>
          )}
          <Card title="Where a write would go now" about={e.path && !e.current && "There is no file at this path."}>
            <Facts
              of={{
                Tier: <Noted note={e.tier_reason}>{tierName(e.tier)}</Noted>,
                ...(e.rule && {
                  "Stored as": <Noted note={e.fallback}>{storedAs(e, e.rule.compress, e.rule.encrypt)}</Noted>,
                }),
                ...(!e.erasure && { Copies: `${e.copies}, at least ${e.min_copies}` }),
                "Choice, primary first": e.choice.length
                  ? e.choice.map((id) => (
                      <div>
                        <WorkerLink id={id} />
                      </div>
                    ))
                  : "No worker can take it.",
              }}
            />
          </Card>
          {e.workers.length > 0 && <Scores of={e} />}
          {e.open_volumes.length > 0 && (
            <Card title="Open volumes of this tier">
              <Volumes label="Open volumes" volumes={e.open_volumes} />
            </Card>
          )}
        </>
      )}
    </Loaded>
  );
}

function Scores({ of: { workers, weights, erasure } }: { of: Explanation }) {
  const rows = workers.toSorted((a, b) => Number(b.chosen) - Number(a.chosen) || b.score - a.score);
  return (
    <Card
      title="Scores"
      about="Each term is from 0 to 1, and 1 is best. The score is their sum with the weights in the titles."
    >
      <Table
        label="Scores of the workers"
        rows={rows}
        rowKey={(w) => w.disk_id}
        columns={[
          ["Worker", (w) => <WorkerLink id={w.worker_id} disk={w.disk_name} />],
          ["Score", (w) => <Bar share={w.score}>{w.score.toFixed(3)}</Bar>],
          ...terms.map(([term, title]): Column<(typeof rows)[number]> => [
            `${title} ${percent(weights[term])}`,
            (w) => w.terms[term].toFixed(2),
            "number",
          ]),
          ["Outcome", (w) => <Badge state={w.chosen ? "chosen" : w.refusal ? "refused" : "eligible"} />],
          [
            "Reason",
            (w) => (
              <Noted note={w.detail}>
                {w.refusal ? words(w.refusal) : w.place && `${erasure ? "Fragment" : "Copy"} ${w.place}`}
              </Noted>
            ),
            "prose",
          ],
        ]}
      />
    </Card>
  );
}

function Volumes({ label, volumes }: { label: string; volumes: Schema<"PlacedVolume">[] }) {
  return (
    <Table
      label={label}
      rows={volumes}
      empty="The file is in no volume."
      columns={[
        ["Volume", (v) => <Noted note={v.erasure ? `${v.state}, ${schemeOf(v)}` : v.state}>{v.volume_id}</Noted>],
        [
          volumes.some((v) => v.erasure) ? "Members" : "Copies",
          (v) =>
            v.members.map((m) => (
              <Noted note={m.cause}>
                <WorkerLink id={m.worker_id} disk={m.disk_name} /> {m.primary && "primary"}
              </Noted>
            )),
        ],
        [
          "Decision when it was opened",
          (v) => v.decision.split(/(?<=\))[,;] /).map((text) => <Prose text={text} />),
          "prose",
        ],
      ]}
    />
  );
}
