import { visible } from "../format";
import { href } from "../route";

/** Names a file. Without a version or a release it means the current one. */
export interface FileRef {
  tenant: string;
  path: string;
  version?: number;
  release?: string;
}

export const directoryOf = (path: string) => path.slice(0, path.lastIndexOf("/") + 1);
export const nameOf = (path: string) => visible(path.slice(path.lastIndexOf("/") + 1));
export const absolute = (path: string) => (path.startsWith("/") ? path : `/${path}`);

export function Breadcrumbs({ tenant, path }: FileRef) {
  const names = path.split("/").slice(0, -1);
  return (
    <nav class="crumbs" aria-label="Directories">
      {names.map((name, i) => (
        <span>
          <a href={href("files", { tenant, prefix: `${names.slice(0, i + 1).join("/")}/` })}>
            {i ? visible(name) : tenant}
          </a>
        </span>
      ))}
    </nav>
  );
}
