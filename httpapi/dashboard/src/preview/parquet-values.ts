// The Parquet library rounds decimals and timestamps, and returns times of day as numbers. This file keeps them exact.
import type { ParquetParsers, SchemaTree } from "hyparquet";
import { isListLike, isMapLike } from "hyparquet/src/schema.js";
import { cell, limits } from "./shape";

type Format = (value: any) => unknown;

/** Formats a count of 10^-digits seconds since 1970. */
function timestamp(count: bigint, digits: number) {
  const unit = 10n ** BigInt(digits);
  const fraction = ((count % unit) + unit) % unit;
  const second = cell(new Date(Number((count - fraction) / unit) * 1000));
  return second.replace(".000", `.${String(fraction).padStart(digits, "0")}`.replace(/\.?(000)+$/, ""));
}

export const parsers: Partial<ParquetParsers> = {
  dateFromDays: (days) => cell(new Date(days * 86_400_000)).replace(/T.*/, ""),
  timestampFromMilliseconds: (count) => timestamp(count, 3),
  timestampFromMicroseconds: (count) => timestamp(count, 6),
  timestampFromNanoseconds: (count) => timestamp(count, 9),
  jsonFromBytes: (bytes) => bytes && new TextDecoder().decode(bytes),
};

function decimal(stored: Uint8Array | bigint | number, scale: number) {
  const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  const unscaled =
    stored instanceof Uint8Array ? BigInt.asIntN(8 * stored.length, BigInt(`0x0${hex(stored)}`)) : stored;
  if (scale <= 0 || scale > 100) return scale ? `${unscaled}e${-scale}` : String(unscaled);
  return String(unscaled).replace(/\d+/, (digits) => {
    const padded = digits.padStart(scale + 1, "0");
    return `${padded.slice(0, -scale)}.${padded.slice(-scale)}`;
  });
}

/** Returns the number with the fewest digits that is the same float32. */
function float32(value: number) {
  for (let digits = 1; digits <= 9; digits++) {
    const short = Number(value.toPrecision(digits));
    if (Math.fround(short) === value) return short;
  }
  return value;
}

const mapValues = (record: object, formatFor: (key: string) => Format | undefined) =>
  Object.fromEntries(Object.entries(record).map(([key, value]) => [key, formatFor(key)?.(value) ?? value]));

function formatOfOne(node: SchemaTree): Format | undefined {
  const { element, children } = node;
  const { logical_type: logical, converted_type: converted } = element;
  const inner = children[0]?.children ?? [];
  if (logical?.type === "VARIANT") return undefined;
  if (isListLike(node)) return formatOf(inner.length === 1 ? inner[0]! : children[0]!);
  if (isMapLike(node)) {
    const format = formatOf(inner.find((child) => child.element.name === "value") ?? inner[1]!);
    return (map) => mapValues(map, () => format);
  }
  if (children.length) {
    const formats = new Map(children.map((child) => [child.element.name, formatOf(child)]));
    return (struct) => mapValues(struct, (name) => formats.get(name));
  }
  if (converted === "DECIMAL" || logical?.type === "DECIMAL") {
    delete element.converted_type;
    return (value) => decimal(value, logical?.type === "DECIMAL" ? logical.scale : (element.scale ?? 0));
  }
  if (logical?.type === "TIME" || converted?.startsWith("TIME_")) {
    const unit = logical?.type === "TIME" ? logical.unit : converted!.slice("TIME_".length);
    return (value) => timestamp(BigInt(value), { MILLIS: 3, MICROS: 6 }[unit] ?? 9).replace(/^1970-01-01T|Z/g, "");
  }
  if (logical?.type === "TIMESTAMP" && !logical.isAdjustedToUTC) return (text) => text.replace("Z", "");
  return element.type === "FLOAT" ? float32 : undefined;
}

/**
 * Returns the function that prepares the values of a column for a cell. Call it before reading: it removes the
 * annotation of decimals from the schema, so that the library returns them as they are stored.
 */
export function formatOf(node: SchemaTree): Format {
  const one = formatOfOne(node);
  const format: Format = (value) => {
    if (value == null || !one) return value;
    // A cell has no room for more elements.
    return Array.isArray(value) ? value.slice(0, limits.cellLength).map(format) : one(value);
  };
  return format;
}
