import {
  parquetMetadataAsync,
  parquetReadObjects,
  parquetSchema,
  type ColumnMetaData,
  type FileMetaData,
} from "hyparquet";
import { parquetHeader } from "hyparquet/src/column.js";
import { messageOf, plural } from "../format";
import { boundedCodecs, startOf } from "./parquet-codecs";
import { formatOf, parsers } from "./parquet-values";
import { cell, grid, limits, type Shown, type Source } from "./shape";

const maxValues = 8e6;
const largeChunkBytes = 256 << 10;
const maxHeaderBytes = 16 << 10;

/**
 * Shortens the large chunks of a row group to their dictionary and their first page, because a chunk is read as
 * a whole, and a row group often has 100 MB. Returns the number of rows that are left, or more for nested columns.
 */
async function keepFirstPages(source: Source, chunks: ColumnMetaData[], rows: number): Promise<number> {
  const large = chunks.filter((chunk) => chunk.total_compressed_size > largeChunkBytes).slice(0, 2 * limits.columns);
  async function shorten(chunk: ColumnMetaData) {
    const start = startOf(chunk);
    for (let page = 0, end = start; page < 2; page++) {
      const reader = { view: new DataView(await source.read(end, end + maxHeaderBytes)), offset: 0 };
      const header = parquetHeader(reader);
      end += reader.offset + header.compressed_page_size;
      const values = (header.data_page_header ?? header.data_page_header_v2)?.num_values;
      if (values === undefined) continue;
      Object.assign(chunk, { total_compressed_size: BigInt(end - start), num_values: BigInt(values) });
      return values;
    }
    return Infinity;
  }
  // A chunk whose header cannot be read stays as it is.
  const counts = await Promise.all(large.map((chunk) => shorten(chunk).catch(() => Infinity)));
  return Math.min(rows, ...counts);
}

/** Returns the columns whose chunks fit what is left of the bounds, and subtracts them from it. */
function affordable(chunks: ColumnMetaData[], names: string[], left: { bytes: number; values: number }): string[] {
  return names.slice(0, limits.columns).filter((name) => {
    const own = chunks.filter((chunk) => chunk.path_in_schema[0] === name);
    const bytes = own.reduce((sum, chunk) => sum + Number(chunk.total_compressed_size), 0);
    const values = own.reduce((sum, chunk) => sum + Number(chunk.num_values), 0);
    if (bytes > left.bytes || values > left.values) return false;
    left.bytes -= bytes;
    left.values -= values;
    return true;
  });
}

/** Reads row groups until it has enough rows. The first group decides which columns fit. */
async function firstRows(source: Source, metadata: FileMetaData) {
  const formats = new Map(parquetSchema(metadata).children.map((node) => [node.element.name, formatOf(node)]));
  const { compressors, expandGzip } = boundedCodecs();
  const left = { bytes: limits.readBytes * 0.75, values: maxValues };
  const rows: unknown[][] = [];
  let columns = [...formats.keys()].slice(0, limits.columns);
  try {
    for (const group of metadata.row_groups.filter((group) => group.num_rows > 0).slice(0, limits.rows)) {
      const chunks = group.columns.flatMap((column) => column.meta_data ?? []);
      const rowEnd = Math.min(limits.rows - rows.length, await keepFirstPages(source, chunks, Number(group.num_rows)));
      const fitting = affordable(chunks, columns, left);
      if (rows.length && fitting.length < columns.length) break;
      if (!fitting.length) throw new Error("the first pages are too large");
      columns = fitting;
      const wanted = chunks.filter((chunk) => columns.includes(chunk.path_in_schema[0]!));
      const unknown = wanted.find(({ codec }) => codec !== "UNCOMPRESSED" && !(codec in compressors));
      if (unknown)
        throw new Error(`The preview reads Snappy, Zstandard and gzip, but this file uses ${unknown.codec}.`);
      async function slice(start: number, end = source.size) {
        const buffer = await source.read(start, end);
        for (const chunk of wanted) {
          const from = startOf(chunk) - start;
          if (chunk.codec === "GZIP" && from >= 0 && from < buffer.byteLength)
            await expandGzip(buffer.slice(from, from + Number(chunk.total_compressed_size)));
        }
        return buffer;
      }
      const records = await parquetReadObjects({
        file: { byteLength: source.size, slice },
        metadata: { ...metadata, row_groups: [group] },
        columns,
        rowEnd,
        utf8: false,
        parsers,
        compressors,
      });
      rows.push(...records.map((record) => columns.map((name) => formats.get(name)!(record[name]))));
      if (rowEnd < group.num_rows || rows.length >= limits.rows) break;
    }
    return { columns, rows };
  } catch (error) {
    return {
      columns,
      rows,
      problem: `${rows.length ? "Further" : "The"} rows are not shown. ${cell(messageOf(error))}`,
    };
  }
}

export async function parquet(source: Source): Promise<Shown> {
  const file = { byteLength: source.size, slice: (start: number, end = source.size) => source.read(start, end) };
  const metadata = await parquetMetadataAsync(file);
  const fields = parquetSchema(metadata).children.map(({ element }) => element);
  const types = fields.map((f) => [f.name, f.logical_type?.type ?? f.converted_type ?? f.type ?? "STRUCT"]);
  const schema = grid("Columns", ["Name", "Type"], types, 1000);
  const groups = plural(metadata.row_groups.length, "row group");
  const about = `Parquet, ${plural(Number(metadata.num_rows), "row")} in ${groups}`;
  const { columns, rows, problem } = await firstRows(source, metadata);
  const label = `First rows, ${columns.length} of ${plural(fields.length, "column")}`;
  return { about, problem, grids: problem && !rows.length ? [schema] : [grid(label, columns, rows), schema] };
}
