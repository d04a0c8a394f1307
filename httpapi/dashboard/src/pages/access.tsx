import { call } from "../api/client";
import { useGet } from "../api/poll";
import { identity, may } from "../api/session";
import type { Schema } from "../api/types";
import { lines, parseSpan, plural, until, visible } from "../format";
import { go, param } from "../route";
import {
  Action,
  Badge,
  Card,
  Check,
  Facts,
  Field,
  Loaded,
  Noted,
  Notice,
  optionsOf,
  Page,
  submitted,
  Table,
  useCursor,
  type Question,
  type Values,
} from "../ui";
import { Issuers } from "./issuers";

type Kind = "token" | "key";
type Principal = Omit<Schema<"Principal">, "implicit">;

const everyMs = 5000;
const roles = optionsOf(["", "read-only", "read-write", "admin", "metrics", "link"], (role) => role || "None");
const boundTo = ({ tenant }: Principal) => tenant ?? "Whole cluster";
const scopeOf = ({ tenant }: Principal) => (tenant === null ? { cluster: true } : { tenant });
const grantText = ({ actions, prefix }: Schema<"Grant">) => `${actions.join(",")}:${prefix}`;
export const rightsText = (p: Principal) =>
  [p.role, ...p.grants.map(grantText)].map((text) => <div>{visible(text)}</div>);

export function parseGrant(text: string): Schema<"Grant"> {
  const [, actions, prefix] = /^([a-z,]+):(\/.*)$/.exec(text) ?? [];
  if (!actions || !prefix) throw new Error(`"${text}" is not a grant. Write it as read,write:/models/llm/.`);
  return { prefix, actions: actions.split(",") as Schema<"Grant">["actions"] };
}

function RightsFields({ of }: { of?: Principal }) {
  return (
    <>
      {!of && may.manage && (
        <>
          <Field name="tenant" label="Tenant" value={param("tenant")} placeholder="default" />
          <Check name="cluster">Bind it to the whole cluster instead</Check>
        </>
      )}
      <Field name="role" label="Role" options={roles} value={of?.role} hint="A role applies to all paths." />
      <Field
        name="grants"
        label="Grants"
        rows={3}
        value={of?.grants.map(grantText).join("\n")}
        placeholder="read,write:/models/llm/"
        hint="One on each line. The actions on files are read, write, delete, publish and configure."
      />
    </>
  );
}

const readRights = (values: Values) => ({
  ...(values("cluster") ? { cluster: true } : { tenant: values("tenant") || undefined }),
  role: values("role") || undefined,
  grants: lines(values("grants")).map(parseGrant),
});

const create = (kind: Kind, holder?: Principal): Question => ({
  title: holder ? `Add a ${kind} to ${holder.name}` : `Create a ${kind}`,
  body: (
    <>
      <Field name="name" label="Name" required />
      {!holder && <RightsFields />}
      <Field name="expires" label="Expires after" placeholder="30d" hint="Empty: with your own token, or never." />
    </>
  ),
  confirmLabel: "Create",
  async run(values) {
    const rights = holder ? { principal: holder.name, ...scopeOf(holder) } : readRights(values);
    const body = { name: values("name"), expires_in_seconds: parseSpan(values("expires")), ...rights };
    const made = await call("post", `/${kind}s`, { body });
    const code = (text?: string) => text && <code>{text}</code>;
    return {
      title: `The ${kind} ${made.name}`,
      text: "Copy it now. It is not shown again.",
      body: (
        <Facts
          of={{ Token: code(made.token), "Access key": code(made.access_key), "Secret key": code(made.secret_key) }}
        />
      ),
      confirmLabel: "Done",
      run: async () => `Created the ${kind} ${made.name}.`,
    };
  },
});

const setPrincipal = (old?: Principal): Question => ({
  title: old ? `Rights of ${old.name}` : "Set a principal",
  text: "These replace all its rights, for all its credentials.",
  body: (
    <>
      {!old && <Field name="name" label="Name" required />}
      <RightsFields of={old} />
    </>
  ),
  confirmLabel: "Save",
  async run(values) {
    const body = { ...readRights(values), ...(old && scopeOf(old)) };
    const { name } = await call("put", "/principals/{name}", { id: old?.name ?? values("name"), body });
    return `Saved the principal ${name}.`;
  },
});

function remove(kind: Kind | "principal", item: Principal): Question {
  const label = kind === "principal" ? "Delete" : "Revoke";
  return {
    title: `${label} the ${kind} ${item.name}`,
    text: `Nodes reject ${kind === "principal" ? "its credentials" : "it"} within seconds. This cannot be undone.`,
    confirmLabel: label,
    danger: true,
    async run() {
      await call("delete", `/${kind}s/{name}`, { id: item.name, query: scopeOf(item) });
      return `${label}d the ${kind} ${item.name}.`;
    },
  };
}

const resume = (kind: Kind, item: Principal): Question => ({
  title: `Resume the ${kind} ${item.name}`,
  text: "A restore or a recovery may have lost its revocation. Resume it only if it should still work.",
  confirmLabel: "Resume",
  async run() {
    const { resumed } = await call("post", "/access/resume", { body: { kind, name: item.name, ...scopeOf(item) } });
    return `Resumed ${plural(resumed, kind)}.`;
  },
});

function useList<K extends Kind | "principal">(kind: K) {
  const { query, pager } = useCursor();
  return { route: `/${kind}s` as const, query: { ...query, tenant: param("tenant"), name: param("name") }, pager };
}

function Credentials({ kind, title }: { kind: Kind; title: string }) {
  const { route, query, pager } = useList(kind);
  const buttons = (c: Schema<"Credential">) => (
    <>
      {c.state === "suspended" && <Action run={() => resume(kind, c)}>Resume</Action>}
      <Action kind="danger" run={() => remove(kind, c)}>
        Revoke
      </Action>
    </>
  );
  return (
    <Card title={title} actions={<Action run={() => create(kind)}>Create a {kind}</Action>}>
      <Loaded of={useGet(route, { query }, everyMs)}>
        {(page) => (
          <>
            <Table
              label={`List of ${kind}s`}
              rows={"tokens" in page ? page.tokens : page.keys}
              rowKey={(c) => `${boundTo(c)} ${c.name} ${c.source}`}
              columns={[
                ["Name", (c) => <Noted note={c.access_key}>{c.name}</Noted>],
                may.manage && ["Tenant", boundTo],
                ["Principal", (c) => c.principal],
                ["Created by", (c) => visible(c.created_by?.at(-1) ?? "")],
                ["Rights", rightsText, "prose"],
                ["State", (c) => <Badge state={c.state} />],
                ["Expires", (c) => (c.expires_at ? until(c.expires_at) : "Never")],
                ["Actions", (c) => (c.source === "file" ? "In the token file" : buttons(c)), "buttons"],
              ]}
            />
            {pager(page.next_cursor)}
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Principals() {
  const { route, query, pager } = useList("principal");
  const buttons = (p: Principal) => (
    <>
      <Action run={() => setPrincipal(p)}>Change rights</Action>
      <Action run={() => create("token", p)}>Add a token</Action>
      <Action run={() => create("key", p)}>Add a key</Action>
      <Action kind="danger" run={() => remove("principal", p)}>
        Delete
      </Action>
    </>
  );
  return (
    <Card title="Principals" actions={<Action run={setPrincipal}>Set a principal</Action>}>
      <Loaded of={useGet(route, { query }, everyMs)}>
        {({ principals, next_cursor }) => (
          <>
            <Table
              label="List of principals"
              rows={principals}
              rowKey={(p) => `${boundTo(p)} ${p.name}`}
              columns={[
                ["Name", (p) => p.name],
                may.manage && ["Tenant", boundTo],
                ["Rights", rightsText, "prose"],
                ["Actions", buttons, "buttons"],
              ]}
            />
            {pager(next_cursor)}
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function Access() {
  if (!identity.value?.authenticated) {
    return (
      <Page title="Access">
        <Notice>This node has no authentication. Start it with --secure or --auth-tokens to use credentials.</Notice>
      </Page>
    );
  }
  const search = (
    <form
      class="actions"
      onSubmit={submitted((values) => go("access", { tenant: values("tenant"), name: values("name") }))}
    >
      {may.manage && <Field name="tenant" label="Tenant" value={param("tenant")} />}
      <Field name="name" label="Name" value={param("name")} />
      <button>Find</button>
    </form>
  );
  return (
    <Page title="Access" about="Principals have rights; tokens and keys are their credentials" actions={search}>
      <Credentials kind="token" title="Tokens" />
      <Credentials kind="key" title="S3 keys" />
      <Principals />
      {may.manage && <Issuers />}
    </Page>
  );
}
