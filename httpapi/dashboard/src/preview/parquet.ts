import { decompress } from "fzstd";
import {
  parquetMetadataAsync,
  parquetReadObjects,
  parquetSchema,
  snappyUncompress,
  type FileMetaData,
} from "hyparquet";
import { parquetHeader } from "hyparquet/src/column.js";
import { messageOf, plural } from "../format";
import { cell, grid, limits, type Shown, type Source } from "./shape";

const maxExpandedBytes = 128 << 20;
const maxValues = 8e6;
const largeChunkBytes = 256 << 10;
const maxHeaderBytes = 16 << 10;

/**
 * Shortens the large chunks of the first row group to their dictionary and their first page, because a chunk is read as
 * a whole, and a row group often has 100 MB. Returns the number of rows that are left, or more for nested columns.
 */
async function keepFirstPages(source: Source, metadata: FileMetaData): Promise<number> {
  const group = metadata.row_groups[0];
  const chunks = group?.columns.flatMap((column) => column.meta_data ?? []) ?? [];
  const large = chunks.filter((chunk) => chunk.total_compressed_size > largeChunkBytes).slice(0, 2 * limits.columns);
  async function shorten(chunk: (typeof chunks)[number]) {
    const start = Number(chunk.dictionary_page_offset || chunk.data_page_offset);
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
  return Math.min(Number(group?.num_rows ?? 0), ...counts);
}

/** Returns the columns whose chunks in the first row group fit the bounds. */
function affordable(metadata: FileMetaData, names: string[]): string[] {
  let [bytesLeft, valuesLeft] = [limits.readBytes * 0.75, maxValues];
  const chunks = metadata.row_groups[0]?.columns.flatMap((column) => column.meta_data ?? []) ?? [];
  return names.slice(0, limits.columns).filter((name) => {
    const own = chunks.filter((chunk) => chunk.path_in_schema[0] === name);
    const bytes = own.reduce((sum, chunk) => sum + Number(chunk.total_compressed_size), 0);
    const values = own.reduce((sum, chunk) => sum + Number(chunk.num_values), 0);
    if (bytes > bytesLeft || values > valuesLeft) return false;
    bytesLeft -= bytes;
    valuesLeft -= values;
    return true;
  });
}

function boundedCompressors() {
  let left = maxExpandedBytes;
  const bounded = (expand: (input: Uint8Array, output: Uint8Array) => void) => (input: Uint8Array, length: number) => {
    if ((left -= length) < 0) throw new Error("the pages expand too much");
    const output = new Uint8Array(length);
    expand(input, output);
    return output;
  };
  return { SNAPPY: bounded(snappyUncompress), ZSTD: bounded(decompress) };
}

export async function parquet(source: Source): Promise<Shown> {
  const file = { byteLength: source.size, slice: (start: number, end = source.size) => source.read(start, end) };
  const metadata = await parquetMetadataAsync(file);
  const fields = parquetSchema(metadata).children.map(({ element }) => element);
  const types = fields.map((f) => [f.name, f.logical_type?.type ?? f.converted_type ?? f.type ?? "STRUCT"]);
  const schema = grid("Columns", ["Name", "Type"], types, 1000);
  const groups = plural(metadata.row_groups.length, "row group");
  const about = `Parquet, ${plural(Number(metadata.num_rows), "row")} in ${groups}`;
  try {
    const rowEnd = Math.min(limits.rows, await keepFirstPages(source, metadata));
    const columns = affordable(
      metadata,
      fields.map((field) => field.name),
    );
    if (!columns.length) throw new Error("the first pages are too large");
    const rows = await parquetReadObjects({
      file,
      metadata,
      columns,
      rowEnd,
      utf8: false,
      parsers: { dateFromDays: (days) => cell(new Date(days * 86_400_000)).replace(/T.*/, "") },
      compressors: boundedCompressors(),
    });
    const label = `First rows, ${columns.length} of ${plural(fields.length, "column")}`;
    return {
      about,
      grids: [
        grid(
          label,
          columns,
          rows.map((row) => columns.map((name) => row[name])),
        ),
        schema,
      ],
    };
  } catch (error) {
    return { about, grids: [schema], problem: `The rows are not shown. ${cell(messageOf(error))}` };
  }
}
