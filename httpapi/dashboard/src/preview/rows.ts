// The first rows of CSV, TSV and JSON files, which may be compressed with gzip.
import { dsvFormat } from "d3-dsv";
import { grid, limits, type Shown, type Source } from "./shape";
import { text } from "./text";

const startBytes = 1 << 20;

/** Returns the text at the start of a file, and whether more follows. */
async function startOf(source: Source): Promise<[start: string, cut: boolean]> {
  const bytes = new Uint8Array(await source.read(0, startBytes));
  const encoding = bytes[0] === 0xff && bytes[1] === 0xfe ? "utf-16le" : "utf-8";
  let stream: ReadableStream<BufferSource> = new Blob([bytes]).stream();
  let [start, cut] = ["", source.size > startBytes];
  if (/\.gz$/i.test(source.path)) stream = stream.pipeThrough(new DecompressionStream("gzip"));
  const reader = stream.pipeThrough(new TextDecoderStream(encoding)).getReader();
  try {
    for (let piece; (piece = (await reader.read()).value);) {
      start += piece;
      if (start.length > startBytes) return [start.slice(0, startBytes), true];
    }
  } catch {
    if (!cut || !start) throw new Error("it is not a valid gzip file");
  }
  return [start, cut];
}

/** Keeps 64-bit ids from being rounded. */
function keepDigits(_key: string, value: unknown, context?: { source?: string }) {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? (context?.source ?? value) : value;
}

/** Quotes NaN and Infinity, which Python writes although JSON has no such values. */
const quoteNonFinite = (json: string) =>
  json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"?|NaN|-?Infinity/g, (found) => (found[0] === '"' ? found : `"${found}"`));

function parse(json: string): unknown {
  try {
    return JSON.parse(quoteNonFinite(json), keepDigits);
  } catch {
    return undefined;
  }
}

const isRecord = (value: unknown): value is object => !!value && typeof value === "object" && !Array.isArray(value);

/** Returns the texts of the first complete elements of an array of objects, which JSON.parse cannot read in part. */
function elementsOf(array: string): string[] {
  const elements: string[] = [];
  let [depth, from, quoted] = [0, 0, false];
  for (let at = 0; at < array.length && elements.length < limits.rows; at++) {
    const c = array[at];
    if (c === "\\") at++;
    else if (c === '"') quoted = !quoted;
    else if (!quoted && c === "{" && depth++ === 0) from = at;
    else if (!quoted && c === "}" && --depth === 0) elements.push(array.slice(from, at + 1));
  }
  return elements;
}

/** Returns no records for a .json file that is one document, such as a configuration. */
function recordsOf(start: string, cut: boolean, plainJson: boolean): string[] {
  if (plainJson && /^\s*\[\s*\{/.test(start)) return elementsOf(start);
  const lines = start.split("\n", 10 * limits.rows);
  if (cut && lines.length < 10 * limits.rows) lines.pop();
  const records = lines.filter((line) => line.trim()).slice(0, limits.rows);
  return plainJson && !(records.length > 1 && isRecord(parse(records[0]!))) ? [] : records;
}

/** Returns the delimiter that is most frequent in the titles of a CSV file. The comma wins a tie. */
function delimiterOf(start: string) {
  const titles = start.replace(/"[^"]*"/g, "").split(/[\r\n]/, 1)[0]!;
  return [",", ";", "\t", "|"].reduce((best, next) =>
    titles.split(next).length > titles.split(best).length ? next : best,
  );
}

export async function rows(source: Source): Promise<Shown> {
  const format = /(\w+)(\.gz)?$/.exec(source.path.toLowerCase())![1]!;
  const [start, cut] = await startOf(source);
  if (format === "csv" || format === "tsv") {
    const all = dsvFormat(format === "csv" ? delimiterOf(start) : "\t").parseRows(start);
    const [titles, ...first] = (cut ? all.slice(0, -1) : all).slice(0, 1 + limits.rows);
    if (!titles || !first.length) return text(source);
    const length = Math.max(titles.length, ...first.map((row) => row.length));
    const allTitles = Array.from({ length }, (_, i) => titles[i] ?? "(no title)");
    return { about: format.toUpperCase(), grids: [grid("First rows", allTitles, first)] };
  }
  const records = recordsOf(start, cut, format === "json").map((json) => {
    const value = parse(json);
    return new Map(Object.entries(isRecord(value) ? value : value === undefined ? { "(not JSON)": json } : { value }));
  });
  const keys = [...new Set(records.flatMap((record) => [...record.keys()]))];
  if (!keys.length) return text(source);
  const cells = records.map((record) => keys.slice(0, limits.columns).map((key) => record.get(key)));
  return { about: format === "json" ? "JSON" : "JSON lines", grids: [grid("First records", keys, cells)] };
}
