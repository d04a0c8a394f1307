// What the page and the preview worker send each other, and the bounds of a preview.

export const limits = {
  readBytes: 16 << 20,
  textBytes: 128 << 10,
  cardBytes: 2 << 20,
  cardElements: 10_000,
  /** The cells that colspan and rowspan may add to all tables of a card. */
  cardSpans: 2000,
  cardImages: 40,
  cardImageBytes: 48 << 20,
  cardPixels: 100e6,
  svgBytes: 1 << 20,
  rows: 50,
  columns: 24,
  cellLength: 200,
  tensors: 5000,
  pixels: 50e6,
  seconds: 30,
};

export interface Order {
  url: string;
  headers: Record<string, string>;
  path: string;
  /** In place of the reader that the file's name chooses. */
  as?: "card" | "inline";
}

/** The names of the files that may have rows. */
export const tabular = /\.(parquet|(jsonl?|ndjson|csv|tsv)(\.gz)?)$/i;

export interface Grid {
  label: string;
  titles: string[];
  rows: string[][];
}

/** An image of a card. */
export interface Inline {
  /** A data: URL. */
  url: string;
  pixels: number;
  /** Its size does not bound the work of drawing it. */
  complex: boolean;
}

export interface Shown {
  about?: string;
  problem?: string;
  text?: string;
  /** Not sanitized. */
  html?: string;
  image?: ImageBitmap;
  inline?: Inline;
  grids?: Grid[];
}

export interface Source {
  path: string;
  size: number;
  /** Returns the bytes from start up to end, or up to the end of the file. */
  read(start: number, end: number): Promise<ArrayBuffer>;
}

export function cell(value: unknown): string {
  if (value instanceof Date) return value.toJSON() ?? "(out of range)";
  function plain(_: string, inner: unknown) {
    if (inner instanceof Uint8Array) return `(${inner.length} bytes)`;
    if (typeof inner === "number" && !Number.isFinite(inner)) return String(inner);
    if (typeof inner !== "bigint") return inner;
    return Number.isSafeInteger(Number(inner)) ? Number(inner) : String(inner);
  }
  const text =
    value instanceof Uint8Array
      ? `(${value.length} bytes)`
      : typeof value === "object"
        ? JSON.stringify(value, plain)
        : String(value ?? "");
  return text.length > limits.cellLength ? `${text.slice(0, limits.cellLength)}…` : text;
}

export function grid(label: string, titles: unknown[], rows: unknown[][], maxRows = limits.rows): Grid {
  const cells = (row: unknown[]) => row.slice(0, limits.columns).map(cell);
  const cuts = [label];
  if (rows.length > maxRows) cuts.push(`the first ${maxRows}`);
  if (titles.length > limits.columns) cuts.push(`the first ${limits.columns} columns`);
  return { label: cuts.join(", "), titles: cells(titles), rows: rows.slice(0, maxRows).map(cells) };
}

export const decode = (buffer: ArrayBuffer) => new TextDecoder().decode(buffer);
