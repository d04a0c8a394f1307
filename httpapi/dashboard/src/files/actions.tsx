import { call } from "../api/client";
import { may } from "../api/session";
import type { Schema } from "../api/types";
import { plural, visible, words } from "../format";
import { currentTenant, go, param } from "../route";
import { Check, Field, tierOptions, type Question, type Values } from "../ui";
import { directoryOf, nameOf, type FileRef } from "./paths";

/** Deletes the file only if it is still the one that the user saw. */
export const remove = ({ tenant, path }: FileRef, etag: string): Question => ({
  title: `Delete ${nameOf(path)}`,
  text: `${visible(path)} of the tenant ${tenant} can be restored only if its directory keeps versions.`,
  confirmLabel: "Delete",
  danger: true,
  async run() {
    await call("delete", "/files/{path}", { tenant, id: path, headers: { "If-Match": etag } });
    if (param("path") === path) go("files", { tenant, prefix: directoryOf(path) });
    return "The file is deleted.";
  },
});

export const relocate = ({ tenant, path }: FileRef, action: "move" | "copy"): Question => ({
  title: `${words(action)} ${nameOf(path)}`,
  body: (
    <>
      <Field name="to" label="New path" value={path} required />
      <Check name="overwrite">Replace a file that has this path</Check>
    </>
  ),
  confirmLabel: words(action),
  async run(values, closed) {
    await call("post", `/${action}`, {
      tenant,
      body: { from: path, to: values("to"), overwrite: !!values("overwrite") },
    });
    if (!closed.aborted) go("files", { tenant, path: values("to") });
    return `The file is ${action === "move" ? "moved" : "copied"}.`;
  },
});

/** The node works for a limited time in each call, and says where to continue. */
async function moveToTier(
  tenant: string,
  files: { path: string } | { prefix: string },
  values: Values,
  closed: AbortSignal,
) {
  const tier = Number(values("tier")) as Schema<"Tier">;
  let [moved, failed, firstFailure] = [0, 0, ""];
  let after: string | undefined;
  do {
    const step = await call("post", "/retier", { tenant, body: { ...files, tier, after } });
    moved += step.moved;
    failed += step.failed.length;
    if (step.failed[0]) firstFailure ||= `${visible(step.failed[0].path)}: ${step.failed[0].message}`;
    after = step.next;
  } while (after && !closed.aborted);
  const done = `${plural(moved, "file")} moved to tier ${tier}.${after ? " Stopped before the end." : ""}`;
  if (failed) throw new Error(`${done} ${plural(failed, "file")} failed, first ${firstFailure}`);
  return done;
}

export const retier = ({ tenant, path }: FileRef, tier: number): Question => ({
  title: `Change the tier of ${nameOf(path)}`,
  body: <Field name="tier" label="Tier" value={tier} options={tierOptions} />,
  confirmLabel: "Move",
  run: (values, closed) => moveToTier(tenant, { path }, values, closed),
});

export const retierPrefix = (): Question => ({
  title: "Move files to a tier",
  text: "The content is copied, which takes time. Closing this dialog stops after the present step.",
  body: (
    <>
      {may.manage && <Field name="tenant" label="Tenant" value={currentTenant()} required />}
      <Field name="prefix" label="Paths that begin with" placeholder="/models/old/" required />
      <Field name="tier" label="Tier" options={tierOptions} />
    </>
  ),
  confirmLabel: "Move",
  run: (values, closed) => moveToTier(values("tenant"), { prefix: values("prefix") }, values, closed),
});
