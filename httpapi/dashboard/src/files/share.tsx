import { call, root } from "../api/client";
import { personal } from "../api/personal";
import { identity } from "../api/session";
import { parseSpan, time } from "../format";
import { Action, Code, Field, Notice, type Question } from "../ui";
import { nameOf, type FileRef } from "./paths";
import { readable } from "./unreadable";

const share = ({ tenant, path }: FileRef): Question => ({
  title: `Share ${nameOf(path)}`,
  text: "Anybody who has the link and can reach this node can download the file, without signing in.",
  body: (
    <>
      <Notice>
        You cannot list links or revoke a single one, and signing out does not end them. To end this link early, move or
        delete the file, and put no other at its path.{" "}
        {identity.value?.source === "oidc"
          ? "All your links end if an admin revokes your access."
          : "All your links end if the token that you signed in with is revoked or expires."}
      </Notice>
      <Field name="expires" label="Expires after" placeholder="1d" hint="For example 90m or 12h. At most 7d." />
    </>
  ),
  confirmLabel: "Create link",
  async run(values) {
    const body = { path, expires_in_seconds: parseSpan(values("expires")) };
    const { url, expires_at } = await call("post", "/share-links", { tenant, body });
    return {
      title: `Link to ${nameOf(path)}`,
      text: `It works until ${time(expires_at)}.`,
      body: <Code label="Link" text={root + url} />,
      confirmLabel: "Done",
      run: async () => "The link is created.",
    };
  },
});

export const Share = (file: FileRef) =>
  !!personal.value?.may_share && readable(file) && <Action run={() => share(file)}>Share</Action>;
