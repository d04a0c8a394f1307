import { bytes } from "../format";
import { decode, grid, limits, type Shown, type Source } from "./shape";

/** Shows the start of any file, as text or in hexadecimal. HTML and SVG are text. */
export async function text(source: Source): Promise<Shown> {
  const start = await source.read(0, limits.textBytes);
  const decoded = decode(start);
  if (!/[\0\ufffd]/.test(decoded.slice(0, 4096)))
    return {
      text: decoded,
      about: source.size > start.byteLength ? `Text, the first ${bytes(start.byteLength)}` : "Text",
    };
  const first = [...new Uint8Array(start.slice(0, 256))];
  const digits = first.map((byte, i) => byte.toString(16).padStart(2, "0") + (i % 32 === 31 ? "\n" : " "));
  return { text: digits.join(""), about: `Binary, the first ${first.length} bytes` };
}

function recordOf(line: string): Map<string, unknown> {
  try {
    const value: unknown = JSON.parse(line, keepDigits);
    return new Map(Object.entries(value && typeof value === "object" && !Array.isArray(value) ? value : { value }));
  } catch {
    return new Map([["(not JSON)", line]]);
  }
}

/** Keeps 64-bit ids from being rounded. */
function keepDigits(_key: string, value: unknown, context?: { source?: string }) {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? (context?.source ?? value) : value;
}

export async function jsonLines(source: Source): Promise<Shown> {
  const lines = decode(await source.read(0, limits.textBytes)).split("\n");
  if (source.size > limits.textBytes) lines.pop(); // it is cut off
  const records = lines
    .filter((line) => line.trim())
    .slice(0, limits.rows)
    .map(recordOf);
  const keys = [...new Set(records.flatMap((record) => [...record.keys()]))];
  if (!keys.length) return text(source);
  return {
    about: "JSON lines",
    grids: [
      grid(
        "First records",
        keys,
        records.map((record) => keys.map((key) => record.get(key))),
      ),
    ],
  };
}
