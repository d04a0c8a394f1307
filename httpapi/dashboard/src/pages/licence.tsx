import { call } from "../api/client";
import { useGet } from "../api/poll";
import { may } from "../api/session";
import { count, time, until, words } from "../format";
import { Action, Badge, Card, Facts, Field, Loaded, Noted, Notices, Page, Table, type Question } from "../ui";

const install = (): Question => ({
  title: "Install a licence",
  text: "The cluster checks the signature, and then replaces its present licence.",
  body: <Field name="text" label="Text of the licence" rows={10} required placeholder="TIERCEL LICENSE 1" />,
  confirmLabel: "Install",
  async run(values) {
    const { level } = await call("put", "/license", { body: `${values("text").trim()}\n` });
    return `The licence is installed. The level is ${level}.`;
  },
});

function allowance(value: unknown): string {
  if (Array.isArray(value)) return value.length ? `Tiers ${value.join(", ")}` : "No";
  if (typeof value === "boolean") return value ? "Yes" : "No";
  return String(value ?? "Unlimited");
}

export function Licence() {
  return (
    <Page
      title="Licence"
      about="Reads, deletes and repair continue when a licence ends"
      actions={
        may.manage && (
          <Action kind="primary" run={install}>
            Install a licence
          </Action>
        )
      }
    >
      <Loaded of={useGet("/license")}>
        {(l) => (
          <>
            <Notices of={l.warnings} />
            <div class="columns">
              <Card
                title={words(l.level)}
                about={l.development && "A development licence"}
                actions={<Badge state={l.state === "none" ? "no_licence" : l.state} />}
              >
                <Facts
                  of={{
                    Customer: l.customer,
                    Id: l.id,
                    "Licensed level": l.licensed_level,
                    Workers: `${count(l.workers)} of ${l.max_workers ?? "unlimited"}`,
                    Ends: l.expires_at && (
                      <Noted note={l.state === "active" && until(l.expires_at)}>{time(l.expires_at)}</Noted>
                    ),
                    Issued: l.issued_at && time(l.issued_at),
                    Installed: l.installed_at && time(l.installed_at),
                    "Only for cluster": l.cluster,
                    "Signing key": l.key,
                  }}
                />
              </Card>
              <Card title="Features">
                <Table
                  label="List of features"
                  rows={Object.entries(l.features ?? {})}
                  columns={[
                    ["Feature", ([name]) => words(name)],
                    ["Included", ([, value]) => allowance(value)],
                  ]}
                />
              </Card>
            </div>
          </>
        )}
      </Loaded>
    </Page>
  );
}
