import { call } from "../api/client";
import { useGet } from "../api/poll";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { bytes, exactSpan, parseNumber, parseSpan, plural, tierName, visible } from "../format";
import { currentTenant, go } from "../route";
import { Action, Card, Check, Facts, Field, Loaded, Page, submitted, Table, tierOptions } from "../ui";
import type { Question, Values } from "../ui";

type Rule = Schema<"LifecycleRule">;
type Effect = Schema<"LifecycleEffect">;

const forever = "forever";
const age = (seconds?: number) => (seconds === undefined ? "" : seconds ? exactSpan(seconds) : forever);
const covers = (prefix: string) => visible(prefix.endsWith("/") ? prefix : `${prefix}*`);

const actionsOf = (r: Rule) =>
  [
    r.expire_after_seconds && `expire after ${age(r.expire_after_seconds)}`,
    r.move_to_tier &&
      `move to tier ${tierName(r.move_to_tier)} ${r.move_after_seconds ? `after ${age(r.move_after_seconds)}` : "immediately"}`,
    r.evict && "evict",
    r.keep_versions_seconds !== undefined && `keep old versions ${age(r.keep_versions_seconds)}`,
    r.keep_newest_versions && `always keep ${plural(r.keep_newest_versions, "old version")}`,
    r.keep_releases && `keep the newest ${plural(r.keep_releases, "release")}`,
    r.build_images && "build images",
    r.remove_delete_markers && "remove delete markers",
    r.abort_uploads_after_seconds && `abort uploads after ${age(r.abort_uploads_after_seconds)}`,
  ]
    .filter(Boolean)
    .join(", ") || "none (disabled through S3)";

const ruleOf = (prefix: string, values: Values, old?: Rule): Rule => ({
  prefix,
  expire_after_seconds: parseSpan(values("expire")),
  move_to_tier: Number(values("tier")) || undefined,
  move_after_seconds: values("tier") ? parseSpan(values("move")) : undefined,
  evict: Boolean(values("evict")),
  keep_versions_seconds: values("keep").trim() === forever ? 0 : parseSpan(values("keep")),
  // The server keeps the number unless it gets 0.
  keep_newest_versions: parseNumber(values("newest")) ?? (old?.keep_newest_versions && 0),
  keep_releases: parseNumber(values("releases")),
  build_images: Boolean(values("images")),
  remove_delete_markers: Boolean(values("markers")),
  abort_uploads_after_seconds: parseSpan(values("abort")),
});

function factsOf(effect: Effect) {
  const amount = (n: Schema<"FileCount">, noun = "file") => `${plural(n.files, noun)}, ${bytes(n.bytes)}`;
  return {
    Covered: amount(effect),
    "Deleted now": amount(effect.expired),
    "Moved now": amount(effect.moved),
    "May be evicted": amount(effect.evictable),
    "Removed now": amount(effect.versions, "old version"),
  };
}

async function confirmSave(tenant: string, body: Rule): Promise<Question> {
  const effect = (await call("put", "/lifecycle", { tenant, body, query: { dry_run: true } })) as Effect;
  const { rules } = await call("get", "/lifecycle", { tenant, query: { prefix: body.prefix } });
  const old = rules.find(({ prefix }) => prefix === body.prefix);
  return {
    title: `Save the rule of ${covers(body.prefix)}`,
    text: "It also applies to the files that exist. Nothing has been changed yet.",
    body: <Facts of={{ Rule: actionsOf(body), ...(old && { Replaces: actionsOf(old) }), ...factsOf(effect) }} />,
    confirmLabel: "Save",
    danger: effect.expired.files + effect.versions.files > 0 || body.keep_releases !== old?.keep_releases,
    run: () => call("put", "/lifecycle", { tenant, body }).then(() => "The rule is saved."),
  };
}

const edit = (tenant: string, rule?: Rule): Question => ({
  title: rule ? `Change the rule of ${covers(rule.prefix)}` : "Add a rule",
  text: "Write times as 90m, 12h or 30d. For an empty field, a rule with a shorter prefix applies.",
  body: (
    <>
      {!rule && (
        <Field
          name="prefix"
          label="Paths that begin with"
          placeholder="/cache/"
          hint="End a directory with /."
          required
        />
      )}
      <Field name="expire" label="Delete files after" value={age(rule?.expire_after_seconds)} />
      <Field
        name="tier"
        label="Move files to tier"
        value={rule?.move_to_tier}
        options={[["", "None"], ...tierOptions]}
      />
      <Field name="move" label="Move files after" value={age(rule?.move_after_seconds)} placeholder="Immediately" />
      <Field
        name="keep"
        label="Keep old versions for"
        value={age(rule?.keep_versions_seconds)}
        hint={`Or ${forever}.`}
      />
      <Field
        name="newest"
        label="Newest old versions to keep"
        value={rule?.keep_newest_versions}
        hint="They stay beyond that time."
      />
      <Field name="releases" label="Releases to keep" value={rule?.keep_releases} />
      <Field name="abort" label="Abort idle uploads after" value={age(rule?.abort_uploads_after_seconds)} />
      <Check name="evict" checked={rule?.evict}>
        Evict the oldest tier 3 files when disks are short of space
      </Check>
      <Check name="markers" checked={rule?.remove_delete_markers}>
        Remove delete markers that hide no version
      </Check>
      <Check name="images" checked={rule?.build_images}>
        Build the container image of each new release
      </Check>
    </>
  ),
  confirmLabel: "Preview",
  run: (values) => confirmSave(tenant, ruleOf(rule?.prefix ?? values("prefix"), values, rule)),
});

async function confirmRemove(tenant: string, { prefix }: Rule): Promise<Question> {
  const effect = await call("delete", "/lifecycle", { tenant, query: { prefix, dry_run: true } });
  return {
    title: `Remove the rule of ${covers(prefix)}`,
    text: "The remaining rules then have this effect on its files.",
    body: <Facts of={factsOf(effect)} />,
    confirmLabel: "Remove",
    danger: true,
    run: () => call("delete", "/lifecycle", { tenant, query: { prefix } }).then(() => "The rule is removed."),
  };
}

export function Lifecycle() {
  const tenant = currentTenant();
  const chooser = (
    <form class="actions" onSubmit={submitted((values) => go("lifecycle", { tenant: values("tenant") }))}>
      <Field name="tenant" label="Tenant" value={tenant} />
      <button>Show</button>
    </form>
  );
  const changes = may.within("/", "read", "configure", "delete");
  const buttons = (rule: Rule) =>
    may.at(rule.prefix, "read", "configure", "delete") && (
      <>
        <Action run={() => edit(tenant, rule)}>Change</Action>
        <Action kind="danger" run={() => confirmRemove(tenant, rule)}>
          Remove
        </Action>
      </>
    );
  return (
    <Page
      title="Lifecycle"
      about="When files are deleted or move to another tier"
      actions={
        changes && (
          <Action kind="primary" run={() => edit(tenant)}>
            Add a rule
          </Action>
        )
      }
    >
      <Card
        title="Rules"
        about="For each action, the longest prefix that sets it applies."
        actions={may.manage && chooser}
      >
        <Loaded of={useGet("/lifecycle", { tenant }, 5000)}>
          {({ rules }) => (
            <Table
              label="List of rules"
              empty="There are no rules, so files stay until they are deleted."
              rows={rules}
              rowKey={(rule) => rule.prefix}
              columns={[
                ["Prefix", (rule) => <code>{covers(rule.prefix)}</code>],
                ["Rule", actionsOf, "prose"],
                changes && ["Actions", buttons, "buttons"],
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
