// Stored files are hostile, so a worker parses them: it cannot reach the page, and the page can end it.
import { bytes, messageOf } from "../format";
import { card } from "./card";
import { image, inlineImage } from "./image";
import { parquet } from "./parquet";
import { cell, limits, tabular, type Order, type Shown, type Source } from "./shape";
import { rows } from "./rows";
import { npy, safetensors } from "./tensors";
import { text } from "./text";

const readers: [RegExp, (source: Source) => Promise<Shown>][] = [
  [/\.(png|jpe?g|gif|webp)$/i, image],
  [/\.npy$/i, npy],
  [/\.safetensors$/i, safetensors],
  [/\.parquet$/i, parquet],
  [tabular, rows],
];

async function open({ url, headers, path }: Order): Promise<Source> {
  // The browser would expand an encoded file without a bound.
  const head = await fetch(url, { method: "HEAD", cache: "no-store", headers });
  if (head.status === 404) throw new Error("there is no such file");
  if (!head.ok) throw new Error(`the node has answered with status ${head.status}`);
  if (head.headers.has("Content-Encoding")) throw new Error("the file is stored with a Content-Encoding");
  const size = Number(head.headers.get("Content-Length"));
  let budget = limits.readBytes;
  return {
    path,
    size,
    async read(start, wantedEnd) {
      const end = Math.min(wantedEnd, size);
      if (!Number.isInteger(start) || !Number.isInteger(end) || start < 0 || start > end)
        throw new Error("the file is cut short");
      if (start === end) return new ArrayBuffer(0);
      budget -= Math.max(end - start, 16 << 10); // the minimum bounds the number of requests
      if (budget < 0) throw new Error(`it would need more than ${bytes(limits.readBytes)} of the file`);
      const response = await fetch(url, {
        cache: "no-store",
        headers: { ...headers, Range: `bytes=${start}-${end - 1}` },
      });
      if (!response.ok) throw new Error((await response.json()).error.message);
      if (Number(response.headers.get("Content-Length")) !== end - start) throw new Error("the range was not served");
      return response.arrayBuffer();
    },
  };
}

onmessage = async ({ data: order }: MessageEvent<Order>) => {
  const read = order.as
    ? { card, inline: inlineImage }[order.as]
    : (readers.find(([pattern]) => pattern.test(order.path))?.[1] ?? text);
  try {
    const source = await open(order);
    postMessage(source.size ? await read(source) : { about: "The file is empty." });
  } catch (error) {
    postMessage({
      problem: `No preview. ${error instanceof RangeError ? "The file is malformed." : cell(messageOf(error))}`,
    });
  }
};
