// Expands the pages of a Parquet file, within one bound for all of them.
import { decompress } from "fzstd";
import { snappyUncompress, type ColumnMetaData } from "hyparquet";
import { parquetHeader } from "hyparquet/src/column.js";

const maxExpandedBytes = 128 << 20;
const gzipPieceBytes = 16 << 10;

export const startOf = (chunk: ColumnMetaData) => Number(chunk.dictionary_page_offset || chunk.data_page_offset);

/** Identifies a gzip stream by its length and its trailer, which has the checksum of the content. */
const keyOf = (gzip: Uint8Array) => `${gzip.length} ${gzip.subarray(-8)}`;

/** Throws if the content exceeds output. The browser expands each piece as a whole, so the pieces are small. */
async function gunzip(input: Uint8Array<ArrayBuffer>, output: Uint8Array) {
  let [read, written] = [0, 0];
  const pieces = new ReadableStream<BufferSource>({
    pull: (stream) =>
      read < input.length ? stream.enqueue(input.subarray(read, (read += gzipPieceBytes))) : stream.close(),
  });
  const reader = pieces.pipeThrough(new DecompressionStream("gzip")).getReader();
  for (let piece; (piece = (await reader.read()).value); written += piece.length) {
    if (written + piece.length > output.length) throw new Error("the pages expand too much");
    output.set(piece, written);
  }
  return output.subarray(0, written);
}

export function boundedCodecs() {
  let left = maxExpandedBytes;
  function allocate(length: number) {
    if ((left -= length) < 0) throw new Error("the pages expand too much");
    return new Uint8Array(length);
  }
  const bounded = (expand: (input: Uint8Array, output: Uint8Array) => void) => (input: Uint8Array, length: number) => {
    const output = allocate(length);
    expand(input, output);
    return output;
  };
  const expanded = new Map<string, Uint8Array>();

  /** Expands the pages of a chunk in advance, because the browser's gzip is asynchronous and the library is not. */
  async function expandGzip(chunk: ArrayBuffer) {
    const reader = { view: new DataView(chunk), offset: 0 };
    while (reader.offset < chunk.byteLength - 1) {
      const header = parquetHeader(reader);
      const v2 = header.data_page_header_v2;
      const levels = v2 ? v2.definition_levels_byte_length + v2.repetition_levels_byte_length : 0;
      const input = new Uint8Array(chunk, reader.offset, header.compressed_page_size).subarray(levels);
      reader.offset += header.compressed_page_size;
      if (v2?.is_compressed === false) continue;
      const output = allocate(header.uncompressed_page_size - levels);
      expanded.set(keyOf(input), input.length ? await gunzip(input, output) : output);
    }
  }
  const GZIP = (input: Uint8Array) => expanded.get(keyOf(input))!;
  return { expandGzip, compressors: { SNAPPY: bounded(snappyUncompress), ZSTD: bounded(decompress), GZIP } };
}
