// A card shows only images that are files of the same release, so opening it contacts no other host.
import { useEffect, useState } from "preact/hooks";
import { credentials, urlOf } from "../api/client";
import { limits, type Inline } from "../preview/shape";
import { readInWorker } from "../preview/view";
import { directoryOf, type RepoRef } from "./hub";

/**
 * Returns the path in the repository that an address in one of its documents means, or undefined. Cards often name
 * their own files by a URL of the hub from which they came, such as https://HOST/ORG/NAME/resolve/main/logo.png.
 */
export function pathOf(address: string, { kind, repo }: RepoRef, document: string): string | undefined {
  if (/^\s*(#|\?|$)/.test(address)) return undefined;
  const origin = "https://repository.invalid";
  try {
    const url = new URL(address, `${origin}/${document.split("/").map(encodeURIComponent).join("/")}`);
    const path = decodeURIComponent(url.pathname.replace(/%(?![\da-f]{2})/gi, "%25"));
    const [, owner = "", inside] = /^(.*?)\/(?:resolve|blob|raw|tree)\/main\/(.*)/s.exec(path) ?? [];
    const name = `${kind === "datasets" ? "/datasets" : ""}/${repo}`;
    const own = [name, `/hub${name}`].includes(owner);
    const found = own ? inside : url.origin === origin ? path.slice(1) : undefined;
    return found && !/(^|\/)(\.\.?(\/|$)|\/)/.test(found) ? found : undefined;
  } catch {
    return undefined;
  }
}

/** Reads images one after another, within the limits of a card. Returns each, or why it is not shown, by path. */
export function useImages(of: RepoRef, release: string, paths: string[]) {
  const [images, setImages] = useState(new Map<string, Inline | string>());
  useEffect(() => {
    const closing = new AbortController();
    void (async () => {
      let [bytesLeft, pixelsLeft] = [limits.cardImageBytes, limits.cardPixels];
      const files = [...new Set(paths)];
      const results = new Map<string, Inline | string>();
      for (const file of files.slice(0, limits.cardImages)) {
        const path = directoryOf(of) + file;
        const order = { url: urlOf("/files/{path}", path, { release }), path, headers: credentials(of.tenant) };
        const { inline, problem = "The file is empty." } = await readInWorker(
          { ...order, as: "inline" },
          closing.signal,
        );
        const uses = paths.filter((other) => other === file).length;
        if (inline && ((bytesLeft -= uses * inline.url.length) < 0 || (pixelsLeft -= inline.pixels) < 0)) break;
        setImages(new Map(results.set(file, inline ?? problem.replace("No preview. ", ""))));
      }
      if (results.size < files.length)
        setImages(new Map(files.map((file) => [file, results.get(file) ?? "The images exceed the limits of a card."])));
    })();
    return () => closing.abort();
  }, [paths]);
  return images;
}
