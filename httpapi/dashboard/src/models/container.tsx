// The pinned reference with which a container runtime pulls a release.
import { useState } from "preact/hooks";
import { call } from "../api/client";
import { usePoll } from "../api/poll";
import type { Schema } from "../api/types";
import { visible } from "../format";
import { Code } from "../ui";
import { shell } from "./snippets";

export function ContainerImage({ tenant, release }: { tenant: string; release: Schema<"Release"> }) {
  // Opening the page must not make the cluster read the whole release, so the image is requested only by a click.
  const [wanted, setWanted] = useState(false);
  const named = { directory: release.directory, name: release.id };
  const { value: image, error } = usePoll(
    `${release.id} ${wanted}`,
    () =>
      wanted
        ? call("post", "/releases/image", { tenant, body: named })
        : call("get", "/releases/image", { tenant, query: named }),
    wanted ? 2000 : 30_000,
  );
  if (image?.reference) return <Code label="Container image" text={`podman pull ${shell(image.reference)}`} />;
  if (image?.problem) return <p class="muted small">This release has no container image: {visible(image.problem)}</p>;
  if (wanted && error)
    return <p class="muted small">The image was not requested: {visible(String((error as Error).message ?? error))}</p>;
  if (wanted || image?.state === "building")
    return <p class="muted small">The digest of the container image is being computed.</p>;
  // Without an answer, the reader may not pull this release, or the upgrade to 0.2 is not finalized.
  if (!image) return null;
  return (
    <p>
      <button onClick={() => setWanted(true)}>Get the reference of the container image</button>
    </p>
  );
}
