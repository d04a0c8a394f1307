import { bytes, plural } from "../format";
import { cell, decode, grid, limits, type Shown, type Source } from "./shape";

const product = (shape: number[]) => shape.reduce((a, b) => a * b, 1);
const range = (length: number) => Array.from({ length }, (_, i) => i);

function half(bits: number): number {
  const [sign, exponent, fraction] = [bits >> 15 ? -1 : 1, (bits >> 10) & 31, (bits & 1023) / 1024];
  if (exponent === 31) return fraction ? NaN : sign * Infinity;
  return sign * (exponent ? 2 ** (exponent - 15) * (1 + fraction) : 2 ** -14 * fraction);
}

const elements: Record<string, (view: DataView, at: number, little: boolean) => unknown> = {
  b1: (view, at) => view.getUint8(at) !== 0,
  i1: (view, at) => view.getInt8(at),
  u1: (view, at) => view.getUint8(at),
  i2: (view, ...at) => view.getInt16(...at),
  u2: (view, ...at) => view.getUint16(...at),
  i4: (view, ...at) => view.getInt32(...at),
  u4: (view, ...at) => view.getUint32(...at),
  i8: (view, ...at) => view.getBigInt64(...at),
  u8: (view, ...at) => view.getBigUint64(...at),
  f2: (view, ...at) => Number(half(view.getUint16(...at)).toPrecision(4)),
  f4: (view, ...at) => Number(view.getFloat32(...at).toPrecision(7)),
  f8: (view, ...at) => view.getFloat64(...at),
};

/** Reads the format of numpy.lib.format: a magic text, a version, a Python dict, and the elements. */
export async function npy(source: Source): Promise<Shown> {
  const buffer = await source.read(0, 1 << 20);
  const view = new DataView(buffer);
  if (decode(buffer.slice(1, 6)) !== "NUMPY") throw new Error("it is not a NumPy array");
  const [from, length] = view.getUint8(6) === 1 ? [10, view.getUint16(8, true)] : [12, view.getUint32(8, true)];
  const start = from + length;
  const header = decode(buffer.slice(from, start));
  const dimensions = /'shape': *\(([\d, ]{0,400})\)/.exec(header)?.[1];
  if (dimensions === undefined) throw new Error("the array has no shape");
  const [, order, type = ""] = /'descr': *'([<>|])([a-z]\d)'/.exec(header) ?? [];
  const element = elements[type];
  if (!element) return { about: "NumPy array. Elements of this type are not shown.", text: cell(header.trim()) };

  const shape = dimensions.match(/\d+/g)?.map(Number) ?? [];
  const itemBytes = Number(type[1]);
  if (start + product(shape) * itemBytes > source.size) throw new Error("the file is cut short");
  const fortran = /'fortran_order': *True/.test(header);
  const width = shape.length > 1 ? shape.at(fortran ? 0 : -1)! : 1;
  const columns = range(Math.min(width, limits.columns));
  const offset = (row: number, column: number) => start + (row * width + column) * itemBytes;
  const rows = range(Math.min(limits.rows, product(shape) / (width || 1)))
    .filter((row) => offset(row, columns.length) <= buffer.byteLength)
    .map((row) => columns.map((column) => element(view, offset(row, column), order === "<")));
  return {
    about: `NumPy array of ${order}${type}, shape (${shape.join(", ")})`,
    grids: [grid(fortran ? "First values, transposed" : "First values", columns, rows)],
  };
}

interface Tensor {
  dtype: string;
  shape: number[];
  data_offsets: [number, number];
}

/** Reads only the header: its length in eight bytes, and then JSON. */
export async function safetensors(source: Source): Promise<Shown> {
  const end = 8 + Number(new DataView(await source.read(0, 8)).getBigUint64(0, true));
  if (end > source.size) throw new Error("the header is longer than the file");
  const { __metadata__: metadata, ...named } = JSON.parse(decode(await source.read(8, end)));
  const tensors = Object.entries<Tensor>(named);
  if (!tensors.every(([, t]) => Array.isArray(t?.shape) && Array.isArray(t.data_offsets)))
    throw new Error("a tensor has no shape or no offsets");
  const parameters = tensors.reduce((sum, [, t]) => sum + product(t.shape), 0);
  const rows = tensors.map(([name, t]) => [
    name,
    t.dtype,
    t.shape.join(" × "),
    bytes(t.data_offsets[1] - t.data_offsets[0]),
  ]);
  const grids = [grid("Tensors", ["Name", "Type", "Shape", "Size"], rows, limits.tensors)];
  if (metadata) grids.push(grid("Metadata", ["Key", "Value"], Object.entries(metadata)));
  return { about: `Safetensors, ${plural(tensors.length, "tensor")} with ${plural(parameters, "parameter")}`, grids };
}
