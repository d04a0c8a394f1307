import { useGet } from "../api/poll";
import type { Schema } from "../api/types";
import { visible } from "../format";
import { Badge, Card, Loaded, Noted, Table } from "../ui";

function mappingText({ claims, tenant = "", principal, deleted }: Schema<"ClaimMapping">) {
  const conditions = Object.entries(claims).map((pair) => pair.join("="));
  return (
    <div>
      {visible(conditions.join(", "))} → {tenant}/{principal} {deleted && <Badge state="deleted" />}
    </div>
  );
}

const stateOf = ({ state, problem }: Schema<"Issuer">) => (
  <Noted note={problem}>
    <Badge state={problem && state === "active" ? "unreachable" : state} />
  </Noted>
);

export const Issuers = () => (
  <Card
    title="Issuers"
    about={
      <>
        Trusted identity providers. Change them with <code>tiercel access issuer</code>.
      </>
    }
  >
    <Loaded of={useGet("/issuers", {}, 5000)}>
      {({ issuers }) => (
        <Table
          label="List of issuers"
          rows={issuers}
          rowKey={(i) => i.name}
          columns={[
            ["Name", (i) => <Noted note={visible(i.url)}>{i.name}</Noted>],
            ["Audiences", (i) => visible(i.audiences.join(", "))],
            ["Sign-in client", (i) => visible(i.client_id ?? "None")],
            ["Mappings", (i) => i.mappings.map(mappingText), "prose"],
            ["State", stateOf, "prose"],
          ]}
        />
      )}
    </Loaded>
  </Card>
);
