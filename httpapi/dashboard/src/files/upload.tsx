// Uploads run one after another, and continue while the user visits other pages.
import { signal } from "@preact/signals";
import { checkSegments, credentials, errorOf, jsonOf, urlOf } from "../api/client";
import { refresh } from "../api/poll";
import { identity } from "../api/session";
import { bytes, messageOf, plural, visible } from "../format";
import { Badge, Bar, Card, Check, Field, Noted, Table, tierOptions, type Question } from "../ui";
import { absolute } from "./paths";

interface Upload {
  path: string;
  tenant: string;
  file: File;
  headers: Record<string, string>;
  state: "waiting" | "running" | "stored" | "failed" | "cancelled";
  sentBytes: number;
  problem?: string;
  request?: XMLHttpRequest;
}

const uploads = signal<Upload[]>([]);
const pending = ({ state }: Upload) => state === "waiting" || state === "running";

function update(upload: Upload, change: Partial<Upload>) {
  Object.assign(upload, change);
  uploads.value = [...uploads.peek()];
}

/** XMLHttpRequest streams a file from the disk and reports progress. fetch reports none. */
function sendNext() {
  const upload = uploads.peek().find(pending);
  if (!upload) return refresh();
  if (upload.request) return;
  const request = new XMLHttpRequest();
  request.open("PUT", urlOf("/files/{path}", upload.path));
  for (const header of Object.entries({ ...credentials(upload.tenant), ...upload.headers }))
    request.setRequestHeader(...header);
  request.upload.onprogress = ({ loaded }) => update(upload, { sentBytes: loaded });
  request.onload = request.onerror = () => {
    // The sign-in page of a proxy has the status 200, too. Only a receipt proves that the file is stored.
    if (jsonOf<{ etag?: string }>(request.responseText)?.etag) return update(upload, { state: "stored" });
    const problem =
      request.status === 412
        ? "A file with this path exists already."
        : messageOf(errorOf(request.responseText, request.status));
    update(upload, { state: "failed", problem });
  };
  request.onloadend = sendNext;
  update(upload, { state: "running", request });
  request.send(upload.file);
}

function cancel(upload: Upload) {
  update(upload, { state: "cancelled" });
  upload.request?.abort();
}

addEventListener("beforeunload", (event) => {
  if (uploads.peek().some(pending)) event.preventDefault();
});

// Uploads end with the session that started them.
identity.subscribe((who) => {
  if (who) return;
  const ended = uploads.peek();
  uploads.value = [];
  ended.forEach(cancel);
});

export function chooseFiles(tenant: string, directory: string): Question {
  let files: File[] = [];
  return {
    title: "Upload files",
    body: (
      <>
        <input
          type="file"
          aria-label="Files to upload"
          multiple
          required
          onChange={(event) => (files = [...(event.currentTarget.files ?? [])])}
        />
        <Field name="directory" label="Directory" value={directory} hint="It need not exist yet." />
        <Field name="tier" label="Tier" options={[["", "By the path"], ...tierOptions]} />
        <Check name="replace">Replace files that exist</Check>
      </>
    ),
    confirmLabel: "Upload",
    async run(values) {
      const prefix = absolute(values("directory")).replace(/\/?$/, "/");
      const headers = {
        ...(values("tier") && { "X-Storage-Tier": values("tier") }),
        ...(!values("replace") && { "If-None-Match": "*" }),
      };
      checkSegments(prefix);
      uploads.value = [
        ...uploads.value,
        ...files.map((file): Upload => ({
          path: prefix + file.name,
          tenant,
          file,
          headers,
          state: "waiting",
          sentBytes: 0,
        })),
      ];
      sendNext();
      return `The upload of ${plural(files.length, "file")} has started.`;
    },
  };
}

export function Uploads() {
  if (!uploads.value.length) return null;
  const progress = ({ state, sentBytes, file }: Upload) =>
    state === "running" ? (
      <Bar share={sentBytes / (file.size || 1)}>{bytes(sentBytes)} sent</Bar>
    ) : (
      <Badge state={state} />
    );
  const summary = [...Map.groupBy(uploads.value, (u) => u.state)].map(([state, all]) => `${all.length} ${state}`);
  return (
    <Card
      title="Uploads"
      about={<span role="status">{summary.join(", ")}</span>}
      actions={
        <button class="quiet" onClick={() => (uploads.value = uploads.value.filter(pending))}>
          Clear ended
        </button>
      }
    >
      <div class="short">
        <Table
          label="List of uploads"
          rows={uploads.value}
          columns={[
            ["Path", (u) => <Noted note={u.problem}>{visible(u.path)}</Noted>, "prose"],
            ["Size", (u) => bytes(u.file.size), "number"],
            ["State", progress],
            ["Actions", (u) => pending(u) && <button onClick={() => cancel(u)}>Cancel</button>, "buttons"],
          ]}
        />
      </div>
    </Card>
  );
}
