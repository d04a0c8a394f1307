// A card is hostile. The worker turns its Markdown into HTML, and DOMPurify reduces that to a list of elements. Neither
// the HTML nor its nodes enter the page: Preact makes new elements, with attributes that this file chooses.
import DOMPurify from "dompurify";
import { h } from "preact";
import { useMemo } from "preact/hooks";
import { credentials, urlOf } from "../api/client";
import { useGet } from "../api/poll";
import { usePreview } from "../preview/view";
import { Card, Empty, Loaded, Notice, type Content } from "../ui";
import { directoryOf, pageOf, type RepoRef } from "./hub";

const allowed = {
  ALLOWED_TAGS: [
    "h1 h2 h3 h4 h5 h6 p div blockquote pre hr br ul ol li dl dt dd details summary",
    "table caption thead tbody tfoot tr th td a img b strong i em del code kbd sub sup",
  ].flatMap((names) => names.split(" ")),
  ALLOWED_ATTR: ["href", "alt", "colspan", "rowspan", "start"],
};

/** linkTo returns the address for a path in the repository. */
function rebuild(node: Node, linkTo: (path: string) => string): Content {
  if (node instanceof Text) return node.data;
  const children = [...node.childNodes].map((child) => rebuild(child, linkTo));
  if (node instanceof HTMLImageElement) return <span class="tag">Image{node.alt && `: ${node.alt}`}</span>;
  if (node instanceof HTMLHeadingElement) return <h3 class={node.localName}>{children}</h3>;
  if (node instanceof HTMLOListElement) return <ol start={node.start}>{children}</ol>;
  if (node instanceof HTMLTableCellElement)
    return h(node.localName, { colSpan: Math.min(node.colSpan, 50), rowSpan: Math.min(node.rowSpan, 50) }, children);
  if (node instanceof HTMLAnchorElement) {
    const target = node.getAttribute("href") ?? "";
    if (/^https?:\/\//i.test(target))
      return (
        <a href={target} target="_blank" rel="noopener noreferrer">
          {children}
        </a>
      );
    const path = /^(?:\.\/)?(\w[\w./-]*)$/.exec(target)?.[1];
    return path ? <a href={linkTo(path)}>{children}</a> : children;
  }
  return node instanceof HTMLElement ? h(node.localName, null, children) : children;
}

type Props = { of: RepoRef; release: string };

export function ModelCard({ of, release }: Props) {
  const path = `${directoryOf(of)}README.md`;
  return (
    <Card title={of.kind === "models" ? "Model card" : "Dataset card"}>
      <Loaded of={useGet("/files", { tenant: of.tenant, query: { prefix: path, release, limit: 1 } }, 600_000)}>
        {({ files: [file] }) =>
          file?.path === path ? (
            <Rendered of={of} release={release} path={path} size={file.size_bytes} />
          ) : (
            <Empty>This release has no README.md.</Empty>
          )
        }
      </Loaded>
    </Card>
  );
}

function Rendered({ of, release, path, size }: Props & { path: string; size: number }) {
  const url = urlOf("/files/{path}", path, { release });
  const shown = usePreview({ url, path, size, headers: credentials(of.tenant), asCard: true });
  const linkTo = (file: string) => pageOf(of, { revision: release, folder: file.replace(/\/?[^/]*$/, "") });
  const content = useMemo(() => {
    const clean = shown?.html && DOMPurify.sanitize(shown.html, { ...allowed, RETURN_DOM_FRAGMENT: true });
    return clean && rebuild(clean, linkTo);
  }, [shown]);
  if (!shown) return <Empty>Loading…</Empty>;
  if (shown.problem) return <Notice>{shown.problem}</Notice>;
  if (!content) return <Empty>README.md has no text.</Empty>;
  return (
    <div class="markdown" tabIndex={0} role="group" aria-label="README.md">
      {content}
    </div>
  );
}
