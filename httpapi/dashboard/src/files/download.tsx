import { errorOf, urlOf } from "../api/client";
import { token } from "../api/session";
import { messageOf } from "../format";
import { tell } from "../ui";
import type { FileRef } from "./paths";
import { readable } from "./unreadable";

// A download that has begun does not need its frame.
const frameLifeMs = 300_000;
let downloads = 0;

function element<Tag extends keyof HTMLElementTagNameMap>(tag: Tag, fields: object): HTMLElementTagNameMap[Tag] {
  return Object.assign(document.createElement(tag), fields);
}

/** Submits a form, so that the browser streams the file to its disk and the token is in no URL. */
function download({ tenant, path, version, release }: FileRef) {
  const frame = element("iframe", { name: `download-${downloads++}`, hidden: true });
  frame.sandbox.add("allow-downloads", "allow-same-origin");
  const form = element("form", {
    method: "post",
    action: urlOf("/download", "", { path, version, release }),
    target: frame.name,
  });
  for (const [name, value] of Object.entries({ token: token.peek(), tenant }))
    form.append(element("input", { type: "hidden", name, value }));
  document.body.append(frame, form);
  // An attachment never loads into the frame. An error does.
  frame.onload = () => {
    const answer = frame.contentDocument;
    if (answer?.URL === "about:blank") return;
    tell(`The download failed. ${messageOf(errorOf(answer?.querySelector("pre")?.textContent ?? ""))}`, true);
    frame.remove();
  };
  form.submit();
  form.remove();
  setTimeout(() => frame.remove(), frameLifeMs);
}

export const Download = (file: FileRef) =>
  (!!file.release || readable(file)) && <button onClick={() => download(file)}>Download</button>;
