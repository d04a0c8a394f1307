import { call, root } from "../api/client";
import { personal, usePersonal } from "../api/personal";
import type { Schema } from "../api/types";
import { duration, exactSpan, lines, messageOf, parseSpan, until } from "../format";
import { DownloadCA, environment, shell, trust } from "../models/snippets";
import { Action, Badge, Card, Code, Field, Loaded, Noted, Notice, Page, Table, type Question } from "../ui";
import { parseGrant, rightsText } from "./access";

type Kind = "token" | "key";
type Credential = Schema<"Credential">;

const usualLifeSeconds = 30 * 86_400;

function s3Environment(accessKey: string, secretKey: string) {
  const endpoint = personal.value?.s3_endpoint;
  const key = `export AWS_ACCESS_KEY_ID=${shell(accessKey)}\nexport AWS_SECRET_ACCESS_KEY=${shell(secretKey)}`;
  return key + (endpoint ? `\nexport AWS_ENDPOINT_URL=${shell(endpoint)}` : "") + trust("AWS_CA_BUNDLE");
}

const reveal = (kind: Kind, { name, token, access_key = "", secret_key = "" }: Credential): Question => ({
  title: `The ${kind} ${name}`,
  text: "Copy it now. It is not shown again.",
  body: token ? (
    <>
      <Code label="Token" text={token} />
      <p>For the command line and the Hugging Face tools, use the lines below.</p>
      <DownloadCA />
      <Code
        label="Environment"
        text={`export TIERCEL_SERVER=${shell(root)}\nexport TIERCEL_TOKEN=${shell(token)}\n${environment(token)}`}
      />
    </>
  ) : (
    <>
      <DownloadCA />
      <Code label="Environment" text={s3Environment(access_key, secret_key)} />
      <p>
        {personal.value?.s3_endpoint
          ? "If a proxy or a container maps the S3 port of this node, change the endpoint."
          : "This node does not serve S3. Set AWS_ENDPOINT_URL to the S3 port of another node, 8890 by default."}
      </p>
    </>
  ),
  confirmLabel: "Done",
  run: async () => `Created the ${kind} ${name}.`,
});

const create = (kind: Kind, maxSeconds: number): Question => ({
  title: `Create a ${kind}`,
  body: (
    <>
      <Field name="name" label="Name" placeholder="laptop" required />
      <Field
        name="expires"
        label="Expires after"
        value={exactSpan(Math.min(usualLifeSeconds, maxSeconds))}
        hint={`At most ${duration(maxSeconds)}.`}
      />
      <Field
        name="role"
        label="Rights"
        options={[
          ["", "All my rights to files"],
          ["read-only", "Only reading"],
        ]}
      />
      <Field
        name="grants"
        label="Or only these grants"
        rows={2}
        placeholder="read,write,publish:/models/acme/"
        hint="One on each line. It never has more rights than you have."
      />
    </>
  ),
  confirmLabel: "Create",
  async run(values) {
    const grants = lines(values("grants")).map(parseGrant);
    if (values("role") && grants.length) throw new Error('Choose "Only reading" or give grants, not both.');
    const body = {
      name: values("name"),
      expires_in_seconds: parseSpan(values("expires")),
      role: values("role") ? ("read-only" as const) : undefined,
      grants: grants.length ? grants : undefined,
    };
    return reveal(kind, await call("post", `/personal/${kind}s`, { body }));
  },
});

const revoke = (kind: Kind, { name }: Credential): Question => ({
  title: `Revoke the ${kind} ${name}`,
  text: "Nodes reject it within seconds. This cannot be undone.",
  confirmLabel: "Revoke",
  danger: true,
  run: () => call("delete", `/personal/${kind}s/{name}`, { id: name }).then(() => `Revoked the ${kind} ${name}.`),
});

function List({ kind, rows, maxSeconds }: { kind: Kind; rows: Credential[]; maxSeconds: number }) {
  const button = (c: Credential) => (
    <Action kind="danger" run={() => revoke(kind, c)}>
      Revoke
    </Action>
  );
  return (
    <Card
      title={kind === "token" ? "Tokens" : "S3 keys"}
      about={kind === "token" ? "For the Hugging Face tools, the command line and the REST API" : "For S3 clients"}
      actions={maxSeconds > 0 && <Action run={() => create(kind, maxSeconds)}>Create a {kind}</Action>}
    >
      <Table
        label={`List of ${kind}s`}
        empty={`You have no ${kind}s.`}
        rows={rows}
        rowKey={({ name }) => name}
        columns={[
          ["Name", (c) => <Noted note={c.access_key}>{c.name}</Noted>],
          ["Rights", rightsText, "prose"],
          ["State", (c) => <Badge state={c.state} />],
          ["Expires", (c) => until(c.expires_at)],
          ["Actions", button, "buttons"],
        ]}
      />
    </Card>
  );
}

export function Personal() {
  return (
    <Page title="My tokens and keys" about="They act in your name, and never have more rights than you have">
      <Loaded of={usePersonal(5000)}>
        {({ tokens, keys, max_lifetime_seconds, refusal }) => (
          <>
            {refusal && <Notice>{messageOf(refusal)}</Notice>}
            {(!refusal || tokens.length > 0) && <List kind="token" rows={tokens} maxSeconds={max_lifetime_seconds} />}
            {(!refusal || keys.length > 0) && <List kind="key" rows={keys} maxSeconds={max_lifetime_seconds} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
