import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import workerText from "../../generated/worker.txt";
import { credentials, urlOf } from "../api/client";
import type { FileRef } from "../files/paths";
import { Card, Empty, Notice, Table } from "../ui";
import { limits, type Order, type Shown } from "./shape";

// The only script address that the page's policy accepts.
const rules = {
  createScriptURL: (_: string) => URL.createObjectURL(new Blob([workerText], { type: "text/javascript" })),
};
const workerUrl = (window.trustedTypes?.createPolicy("preview", rules) ?? rules).createScriptURL("");

/** Has a worker read a file once. Returns undefined until it has finished. */
export function usePreview(order: Order) {
  const [shown, setShown] = useState<Shown>();
  useEffect(() => {
    const worker = new Worker(workerUrl);
    const timer = setTimeout(end, limits.seconds * 1000, { problem: "No preview. Reading the file took too long." });
    function end(result?: Shown) {
      clearTimeout(timer);
      worker.terminate();
      setShown(result);
    }
    worker.onmessage = ({ data }) => end(data);
    worker.onerror = () => end({ problem: "No preview. The file could not be read." });
    worker.postMessage(order);
    return end;
  }, []);
  return shown;
}

export function Preview({
  file: { tenant, path, version },
  size,
  etag,
}: {
  file: FileRef;
  size: number;
  etag: string;
}) {
  const url = urlOf("/files/{path}", path, { version });
  const shown = usePreview({ url, path, size, headers: { ...credentials(tenant), "If-Match": etag } });
  return (
    <Card title="Preview" about={shown?.about}>
      {!shown && <Empty>Loading…</Empty>}
      {shown?.problem && <Notice>{shown.problem}</Notice>}
      {shown?.text && (
        <pre tabIndex={0} role="group" aria-label="Content">
          {shown.text}
        </pre>
      )}
      {shown?.image && <Picture image={shown.image} />}
      {shown?.grids?.map(({ label, titles, rows }) => (
        <div class="short">
          <h3>{label}</h3>
          <Table label={label} rows={rows} columns={titles.map((title, i) => [title, (row: string[]) => row[i]])} />
        </div>
      ))}
    </Card>
  );
}

function Picture({ image }: { image: ImageBitmap }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const scale = Math.min(1, 2000 / Math.max(image.width, image.height));
  const [width, height] = [Math.ceil(image.width * scale), Math.ceil(image.height * scale)];
  useLayoutEffect(() => {
    canvas.current?.getContext("2d")?.drawImage(image, 0, 0, width, height);
    return () => image.close();
  }, [image]);
  return <canvas ref={canvas} class="picture" width={width} height={height} role="img" aria-label="The stored image" />;
}
