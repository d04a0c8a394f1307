import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { bytes, duration, tierName, visible } from "../format";
import { href } from "../route";
import { Badge, Card, Loaded, Table, useCursor } from "../ui";

function Volumes({ of }: { of: Schema<"Replication">["tiers"][number]["volumes"] }) {
  const worst = (["lost", "stranded", "degraded"] as const).find((state) => of[state] > 0);
  return <Badge state={worst ?? "complete"} times={worst && of[worst]} />;
}

export function Redundancy() {
  return (
    <Card title="Redundancy debt" about="Data that has fewer copies than its tier requires">
      <Loaded of={useGet("/cluster/replication")}>
        {({ tiers }) => (
          <>
            <Table
              label="Debt by tier"
              rows={tiers}
              columns={[
                ["Tier", (t) => tierName(t.tier)],
                ["Volumes", (t) => <Volumes of={t.volumes} />],
                ["Missing copies", (t) => bytes(t.debt_bytes), "number"],
                ["Missing for", (t) => duration(t.debt_bytes ? t.oldest_debt_seconds : null), "number"],
              ]}
            />
            {may.manage && tiers.some(({ volumes }) => volumes.lost + volumes.stranded > 0) && <Affected />}
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Affected() {
  const { query, pager } = useCursor();
  return (
    <Loaded of={useGet("/cluster/replication/files", { query }, 60_000)}>
      {({ files, next_cursor }) => (
        <div class="short">
          <Table
            label="Files that cannot be read"
            empty="No file on this page is affected."
            rows={files}
            columns={[
              [
                "Unreadable file",
                ({ path, tenant }) => <a href={href("placement", { path, tenant })}>{visible(path)}</a>,
                "prose",
              ],
              ["Tenant", (file) => file.tenant],
              ["State", (file) => <Badge state={file.state} />],
            ]}
          />
          {pager(next_cursor)}
        </div>
      )}
    </Loaded>
  );
}
