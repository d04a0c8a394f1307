// A card is hostile. The worker turns its Markdown into HTML, and DOMPurify reduces that to a list of elements. Neither
// the HTML nor its nodes enter the page: Preact makes new elements, with attributes that this file chooses.
import DOMPurify from "dompurify";
import { cloneElement, h, isValidElement } from "preact";
import { useMemo, useState } from "preact/hooks";
import { credentials, urlOf } from "../api/client";
import { useGet } from "../api/poll";
import { visible } from "../format";
import { limits, type Inline } from "../preview/shape";
import { usePreview } from "../preview/view";
import { Card, Empty, Loaded, Notice, type Content } from "../ui";
import { Anchors } from "./anchors";
import { directoryOf, pageOf, type RepoRef } from "./hub";
import { pathOf, useImages } from "./images";

const allowed = {
  ALLOWED_TAGS: [
    "h1 h2 h3 h4 h5 h6 p div blockquote pre hr br ul ol li dl dt dd details summary center",
    "table caption thead tbody tfoot tr th td a img b strong i em del s strike u ins code kbd sub sup input",
  ].flatMap((names) => names.split(" ")),
  ALLOWED_ATTR: "href src alt width height align colspan rowspan start type checked class id name open".split(" "),
};

const alertTones = new Map(
  Object.entries({ note: "info", tip: "good", important: "info", warning: "warning", caution: "critical" }).map(
    ([kind, tone]) => [`markdown-alert markdown-alert-${kind}`, tone],
  ),
);

/** Finds the files of the repository, and the parts of the card, that the addresses in a card mean. */
interface Targets {
  anchors: Anchors;
  link(address: string): string | undefined;
  /** Returns an image, the reason why it is not shown, or undefined while it loads. */
  image(address: string): Inline | string | undefined;
  /** What is left of limits.cardSpans. */
  spansLeft: number;
}

const sourceOf = (image: HTMLImageElement) => image.getAttribute("src") ?? "";

function CardImage({ node, image }: { node: HTMLImageElement; image?: Inline | string }) {
  const [wanted, setWanted] = useState(false);
  const about = node.alt && `: ${node.alt}`;
  if (typeof image !== "object")
    return (
      <span class="tag">
        Image{about}
        {image && ` (${image})`}
      </span>
    );
  if (image.complex && !wanted) {
    const show = (event: Event) => {
      event.preventDefault(); // it may be in a link
      setWanted(true);
    };
    return <button onClick={show}>Show the drawing{about}</button>;
  }
  const size = (name: string) => /^\d{1,3}%?(?=$|px)/.exec(node.getAttribute(name) ?? "")?.[0];
  return (
    <img src={image.url} alt={node.alt} width={size("width")} height={size("width") ? undefined : size("height")} />
  );
}

function rebuild(node: Node, targets: Targets): Content {
  const content = rebuildNode(node, targets);
  const ref = targets.anchors.shown.get(node);
  if (!ref) return content;
  return isValidElement(content) ? cloneElement(content, { ref }) : <span ref={ref}>{content}</span>;
}

function rebuildNode(node: Node, targets: Targets): Content {
  // The time for shaping a letter grows with the square of its combining marks.
  if (node instanceof Text) return node.data.replace(/([\p{M}\u200d]{8})[\p{M}\u200d]+/gu, "$1");
  const children = [...node.childNodes].map((child) => rebuild(child, targets));
  if (!(node instanceof HTMLElement)) return children;
  const align = node.getAttribute("align") ?? "";
  const style = /^(center|right)$/.test(align) ? { textAlign: align } : undefined;
  if (node instanceof HTMLImageElement) return <CardImage node={node} image={targets.image(sourceOf(node))} />;
  if (node instanceof HTMLInputElement)
    return node.type === "checkbox" && <input type="checkbox" checked={node.checked} disabled aria-label="Done" />;
  if (node instanceof HTMLHeadingElement) return h("h3", { class: node.localName, style }, children);
  if (node instanceof HTMLDetailsElement) return <details open={node.open}>{children}</details>;
  if (node instanceof HTMLOListElement) return <ol start={node.start}>{children}</ol>;
  if (node instanceof HTMLTableCellElement) {
    const spans = { colSpan: Math.min(node.colSpan, 50), rowSpan: Math.min(node.rowSpan, 50) };
    targets.spansLeft -= spans.colSpan * (spans.rowSpan || 50) - 1; // a rowspan of 0 means all rows
    return h(node.localName, { ...(targets.spansLeft >= 0 && spans), style }, children);
  }
  if (node instanceof HTMLAnchorElement) {
    const follow = targets.anchors.follow(node);
    if (follow)
      return (
        <a href={location.hash} onClick={follow}>
          {children}
        </a>
      );
    const target = node.getAttribute("href") ?? "";
    const own = targets.link(target);
    if (own) return <a href={own}>{children}</a>;
    if (!/^(https?:\/\/|mailto:)/i.test(target)) return children;
    return (
      <a href={target} target="_blank" rel="noopener noreferrer">
        {children}
      </a>
    );
  }
  const tone = alertTones.get(node.className);
  return tone ? <blockquote class={`alert ${tone}`}>{children}</blockquote> : h(node.localName, { style }, children);
}

type Props = { of: RepoRef; release: string };

export function ModelCard({ of, release }: Props) {
  const path = `${directoryOf(of)}README.md`;
  return (
    <Card title={of.kind === "models" ? "Model card" : "Dataset card"}>
      <Loaded of={useGet("/files", { tenant: of.tenant, query: { prefix: path, release, limit: 1 } }, 600_000)}>
        {({ files: [file] }) =>
          file?.path === path ? (
            <Markdown of={of} release={release} file="README.md" />
          ) : (
            <Empty>This release has no README.md.</Empty>
          )
        }
      </Loaded>
    </Card>
  );
}

/** Shows a document. file is its path in the repository. */
export function Markdown({ of, release, file }: Props & { file: string }) {
  const path = directoryOf(of) + file;
  const url = urlOf("/files/{path}", path, { release });
  const shown = usePreview({ url, path, headers: credentials(of.tenant), as: "card" });
  const [clean, imagePaths] = useMemo(() => {
    const clean = shown?.html ? DOMPurify.sanitize(shown.html, { ...allowed, RETURN_DOM_FRAGMENT: true }) : undefined;
    const images = [...(clean?.querySelectorAll("img") ?? [])];
    return [clean, images.flatMap((image) => pathOf(sourceOf(image), of, file) ?? [])];
  }, [shown]);
  const images = useImages(of, release, imagePaths);
  const files: Omit<Targets, "anchors"> = {
    spansLeft: limits.cardSpans,
    image(address) {
      const target = pathOf(address, of, file);
      return target ? images.get(target) : "Only files of this release are shown.";
    },
    link(address) {
      const target = pathOf(address, of, file);
      return target && pageOf(of, { revision: release, file: target.replace(/\/$/, "") });
    },
  };
  const content = useMemo(() => clean && rebuild(clean, { ...files, anchors: new Anchors(clean) }), [clean, images]);
  if (!shown) return <Empty>Loading…</Empty>;
  if (shown.problem) return <Notice>{shown.problem}</Notice>;
  if (!content) return <Empty>{visible(file)} has no text.</Empty>;
  return (
    <div class="markdown" tabIndex={0} role="group" aria-label={file}>
      {content}
    </div>
  );
}
